"""The lists of safety checks name code that exists. Switching the checks off takes minutes, and is done by hand."""

from tests.stage1.guards import ROOT
from tests.support.all_guards import GUARD_TESTS, GUARDS


def test_each_check_is_in_its_file_once_and_has_its_tests() -> None:
    code = [(one.name, old) for one in GUARDS for old, _ in one.lines if (ROOT / one.file).read_text().count(old) != 1]
    tests = [test for test in GUARD_TESTS if not _exists(test)]
    assert (code, tests) == ([], [])


def _exists(test: str) -> bool:
    path, _, name = test.partition("[")[0].partition("::")
    return f"def {name}(" in (ROOT / path).read_text() if name else (ROOT / path).exists()
