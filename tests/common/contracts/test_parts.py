"""The built-in strategies and the shell pass the contracts that custom ones get."""

import pytest

from common.executors.shell import ShellExecutor
from common.strategies.lookup import load_strategies
from dts_tools.testing.contracts import ExecutorContract, StrategyContract

STRATEGIES = load_strategies({}, installed=[])


class TestStrategies(StrategyContract):
    @pytest.fixture(autouse=True, params=STRATEGIES)
    def _each(self, request: pytest.FixtureRequest) -> None:
        type(self).implementation = type(STRATEGIES[request.param])


class TestShell(ExecutorContract):
    implementation = ShellExecutor
    succeeds, fails, endless = "true", "exit 3", "sleep 600"
