"""A pytest plug-in for `make test`, which runs every test that does not have the mark `long`.

A test also gets that mark if it needs what pip does not bring.
"""

import re
from pathlib import Path

import pytest

WITH_SERVERS = {"zookeeper", "kafka", "ensemble", "own_servers", "program_of", "shared_browser"}
"""Fixtures with servers that pip does not bring."""
ALL_LONG = re.compile(rb"^pytestmark = \[?\s*pytest\.mark\.(long|needs)\b", re.MULTILINE)


def is_quick(config: pytest.Config) -> bool:
    """Return whether this run leaves out the long tests."""
    return config.option.markexpr.startswith("not long")


def is_long(item: pytest.Item) -> bool:
    return item.get_closest_marker("long") is not None


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Save the time to import a file whose tests are all left out."""
    if is_quick(config) and collection_path.match("test_*.py") and ALL_LONG.search(collection_path.read_bytes()):
        return True
    return None


def pytest_itemcollected(item: pytest.Function) -> None:
    if item.get_closest_marker("needs") or WITH_SERVERS.intersection(item.fixturenames):
        item.add_marker(pytest.mark.long)


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, exitstatus: int, config: pytest.Config) -> None:
    if is_quick(config) and exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED:
        terminalreporter.line(
            "No quick test matches. For long tests, run `make test-all` with the same ARGS.", red=True
        )
