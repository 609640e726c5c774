"""The metrics of all processes for Prometheus. The roles don't know that they are measured."""
