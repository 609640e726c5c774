"""A pytest plug-in for `make test`, which runs every test that does not have the mark `long`.

A test also gets that mark if it is `exhaustive`, or needs what pip does not bring.
Each test function must have a case that is not `exhaustive`, so that CI runs it. The exception is a trial that takes
minutes, whose mark names the shorter test that CI runs: `exhaustive(instead="tests/test_a.py::test_b")`.
"""

import ast
import re
from collections.abc import Generator, Iterable
from pathlib import Path

import pytest
from _pytest.mark import ParameterSet

WITH_SERVERS = {"zookeeper", "kafka", "ensemble", "own_servers", "program_of", "shared_browser"}
"""Fixtures with servers that pip does not bring."""
ALL_LONG = re.compile(rb"^pytestmark = \[?\s*pytest\.mark\.(long|needs)\b", re.MULTILINE)


def is_quick(config: pytest.Config) -> bool:
    """Return whether this run leaves out the long tests."""
    return config.option.markexpr.startswith("not long")


def first_in_ci(cases: Iterable[object], count: int = 1) -> list[object]:
    """Return cases for `parametrize`, of which all after the first `count` are `exhaustive`.

    A case with several parameters must be a `pytest.param`.
    """
    listed = list(cases)
    return [*listed[:count], *map(_exhaustive, listed[count:])]


def _exhaustive(case: object) -> ParameterSet:
    given = case if isinstance(case, ParameterSet) else pytest.param(case)
    return pytest.param(*given.values, id=given.id, marks=[*given.marks, pytest.mark.exhaustive])


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Save the time to import a file whose tests are all left out."""
    if is_quick(config) and collection_path.match("test_*.py") and ALL_LONG.search(collection_path.read_bytes()):
        return True
    return None


@pytest.hookimpl(wrapper=True)
def pytest_pycollect_makeitem(collector: pytest.Collector, name: str) -> Generator[None, object, object]:
    cases = yield
    marks = [case.get_closest_marker("exhaustive") for case in cases] if isinstance(cases, list) else []
    if not (marks and all(marks)):
        return cases
    if not (instead := marks[0].kwargs.get("instead")):
        advice = "Mark it `long`, and put `exhaustive` only on further cases, with pytest.param"
        pytest.fail(f"CI would never run {name}, because all its cases are `exhaustive`. {advice}", pytrace=False)
    if not _runs_in_ci(collector.config.rootpath, instead):
        pytest.fail(f"CI would never run {name}, and does not run {instead} either", pytrace=False)
    return cases


def _runs_in_ci(root: Path, test: str) -> bool:
    """Return whether a function like tests/test_a.py::test_b exists, and is not replaced by another one."""
    file, _, name = test.partition("::")
    statements = ast.parse((root / file).read_bytes()).body if (root / file).is_file() else []
    functions = (one for one in statements if isinstance(one, ast.FunctionDef) and one.name == name)
    return any("instead=" not in "".join(map(ast.unparse, one.decorator_list)) for one in functions)


def pytest_itemcollected(item: pytest.Function) -> None:
    has_needs = item.get_closest_marker("needs") or WITH_SERVERS.intersection(item.fixturenames)
    if has_needs or item.get_closest_marker("exhaustive"):
        item.add_marker(pytest.mark.long)


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, exitstatus: int, config: pytest.Config) -> None:
    if is_quick(config) and exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED:
        terminalreporter.line(
            "No quick test matches. For long tests, run `make test-all` with the same ARGS.", red=True
        )
