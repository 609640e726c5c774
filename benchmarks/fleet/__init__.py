"""The benchmark of a working fleet. `python -m benchmarks.fleet --help` explains it."""
