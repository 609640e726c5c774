"""Ways in which the processes of dts save time and memory at their start."""

import gc
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from importlib import import_module

OBJECTS = 10_000
"""How many new objects start a garbage collection."""


def start_quickly() -> None:
    """Collect garbage less often. By default that happens many times while modules load, and finds nothing."""
    gc.set_threshold(max(OBJECTS, gc.get_threshold()[0]))


@contextmanager
def loading() -> Iterator[None]:
    """Collect no garbage in a block that loads many modules, and let later collections skip their objects."""
    gc.disable()
    try:
        yield
    finally:
        gc.freeze()
        gc.enable()


def load_redis_without_metrics() -> None:
    """Import redis-py without OpenTelemetry, unless that is set up. Other modules can still import it.

    redis-py loads it wherever it is installed, for metrics that dts does not use. That takes a tenth of a start and
    3 MiB, which puts an agent above the 50 MiB that tests/stage1/test_fence.py allows.
    """
    if "opentelemetry" in sys.modules or any(name.startswith("OTEL_") for name in os.environ):
        return
    # None makes an import fail, as if the package were not installed.
    sys.modules["opentelemetry"] = None  # type: ignore[assignment]
    try:
        import_module("redis")
    finally:
        del sys.modules["opentelemetry"]
