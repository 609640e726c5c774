"""A pytest plug-in that chooses the tests of `make test`, which runs `-m 'not long'`, and loads no other files."""

import functools
import re
from pathlib import Path

import pytest

from tests.support.all_guards import GUARD_TESTS

TESTS = Path(__file__).parents[1]
IN_MAKE_TEST = {
    ".": False,
    # The store, the contracts, and the logic of each role.
    "common": True,
    "common/executors/functions": False,
    "common/executors/test_same_result.py": False,
    "stage1": True,
    "stage2": True,
    "stage3": True,
    "stage4": True,
    "stage5/agents/gateway": True,
    "stage5/hosting/server/test_member_decisions.py": True,
    # Who may do and see what.
    "stage5/access": True,
    "stage5/agents/ownership": True,
    "stage5/automation/approvals": True,
    "stage5/console/test_escaping.py": True,
    "stage5/system/confinement": True,
    # The whole system: the five replays, and a task through a real `dts server`.
    "tools/demo/engine/test_replay.py": True,
    "stage5/hosting/server/test_server.py": True,
    # Lists that a change of the source can outdate.
    "house/test_guards.py": True,
    "house/test_links.py": True,
    "reference": True,
    "simulation/test_guards.py": True,
    "stage5/automation/test_every_field.py": True,
    "upgrade/test_moved.py": True,
} | {test.partition("::")[0].removeprefix("tests/"): True for test in GUARD_TESTS}
"""Paths below tests/. The longest one that matches a file counts. Tests with the mark `long` are always left out."""
REFUSAL_TESTS = (TESTS / "support/refusal_tests.txt").read_text().split()
"""Tests of refused rights and destructive actions. They are in `make test` even if the rest of their file is not."""
WITH_SERVERS = {"zookeeper", "kafka", "ensemble", "own_servers", "program_of", "shared_browser"}
"""Fixtures with servers that pip does not bring."""
ALL_LONG = re.compile(rb"^pytestmark = \[?\s*pytest\.mark\.(long|needs)\b", re.MULTILINE)


@functools.cache
def in_make_test(path: Path) -> bool:
    """Return whether the table has this file in `make test`."""
    if not path.is_relative_to(TESTS):
        return True
    inside = path.relative_to(TESTS)
    return next(IN_MAKE_TEST[name] for name in map(str, (inside, *inside.parents)) if name in IN_MAKE_TEST)


@functools.cache
def refusal_tests_in(path: Path) -> set[str]:
    """Return the names of this file's tests in REFUSAL_TESTS."""
    listed = (test.split("::") for test in REFUSAL_TESTS)
    return {name for file, name in listed if TESTS.parent / file == path}


def is_quick(config: pytest.Config) -> bool:
    """Return whether this run leaves out the long tests."""
    return config.option.markexpr.startswith("not long")


def takes_whole_file(path: Path, config: pytest.Config) -> bool:
    """Return whether all unmarked tests of a file count as quick.

    The table does not apply to quick tests that somebody chooses by a path or with -k.
    """
    chosen = bool(config.option.file_or_dir or config.option.keyword)
    return in_make_test(path) or (chosen and is_quick(config))


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    if not (is_quick(config) and collection_path.match("test_*.py")):
        return None
    wanted = takes_whole_file(collection_path, config) or refusal_tests_in(collection_path)
    if wanted and not ALL_LONG.search(collection_path.read_bytes()):
        return None
    return True


def pytest_itemcollected(item: pytest.Function) -> None:
    if item.get_closest_marker("exhaustive"):
        item.add_marker(pytest.mark.long)
    has_needs = item.get_closest_marker("needs") or WITH_SERVERS.intersection(item.fixturenames)
    wanted = takes_whole_file(item.path, item.config) or item.originalname in refusal_tests_in(item.path)
    if has_needs or not wanted:
        item.add_marker(pytest.mark.long)


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, exitstatus: int, config: pytest.Config) -> None:
    if is_quick(config) and exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED:
        terminalreporter.line(
            "No quick test matches. For long tests, run `make test-all` with the same ARGS.", red=True
        )
