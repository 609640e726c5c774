"""The tests that each queue, bus, registry, strategy and executor must pass. docs/own-parts.md explains their use."""

import pytest

# Lets a failed `assert` show its values, as it does in a test file.
pytest.register_assert_rewrite(*(f"{__name__}.{name}" for name in ("bus", "executor", "queue", "registry", "strategy")))

from dts_tools.testing.contracts.bus import BusContract
from dts_tools.testing.contracts.executor import ExecutorContract
from dts_tools.testing.contracts.queue import QueueContract
from dts_tools.testing.contracts.registry import RegistryContract
from dts_tools.testing.contracts.strategy import StrategyContract

__all__ = ["BusContract", "ExecutorContract", "QueueContract", "RegistryContract", "StrategyContract"]
