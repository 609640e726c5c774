"""The commands for jobs: `dts run` and `dts job`."""
