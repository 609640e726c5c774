"""The lists of safety checks name code that exists. Switching the checks off takes minutes, and is done by hand."""

import ast

from tests.stage1.guards import ROOT
from tests.support.all_guards import GUARD_TESTS, GUARDS
from tests.support.selection import ALL_LONG, IN_MAKE_TEST, REFUSAL_TESTS, TESTS


def test_each_check_is_in_its_file_once_and_has_its_tests() -> None:
    code = [(one.name, old) for one in GUARDS for old, _ in one.lines if (ROOT / one.file).read_text().count(old) != 1]
    tests = [test for test in GUARD_TESTS if not _exists(test)]
    assert (code, tests) == ([], [])


def test_no_test_has_left_make_test_by_moving() -> None:
    assert [name for name in IN_MAKE_TEST if not (TESTS / name).exists()] == []


def test_each_listed_refusal_test_exists_and_is_not_marked_long() -> None:
    assert [test for test in REFUSAL_TESTS if not _exists(test) or _is_marked_long(test)] == []


def _is_marked_long(test: str) -> bool:
    path, _, name = test.partition("::")
    source = (ROOT / path).read_bytes()
    (function,) = (node for node in ast.parse(source).body if isinstance(node, ast.FunctionDef) and node.name == name)
    marks = map(ast.unparse, function.decorator_list)
    has_mark = any(mark.startswith(("pytest.mark.long", "pytest.mark.needs")) for mark in marks)
    return has_mark or bool(ALL_LONG.search(source))


def _exists(test: str) -> bool:
    path, _, name = test.partition("[")[0].partition("::")
    return f"def {name}(" in (ROOT / path).read_text() if name else (ROOT / path).exists()
