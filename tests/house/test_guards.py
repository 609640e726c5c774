"""The lists of safety checks name code that exists. Switching the checks off takes minutes, and is done by hand."""

from tests.chaos.teams.guards import GUARDS as TEAMS
from tests.house.guards import GUARDS as HOUSE
from tests.stage1.guards import GUARDS as STAGE_1
from tests.stage1.guards import ROOT
from tests.stage5.agents.joined.guards import GUARDS as JOINED
from tests.stage5.history.archive.trouble.guards import GUARDS as ARCHIVE


def test_each_check_is_in_its_file_once_and_has_its_tests() -> None:
    guards = [*STAGE_1, *JOINED, *TEAMS, *ARCHIVE, *HOUSE]
    code = [(one.name, old) for one in guards for old, _ in one.lines if (ROOT / one.file).read_text().count(old) != 1]
    tests = [test for one in guards for test in one.tests if test.startswith("tests/") and not _exists(test)]
    assert (code, tests) == ([], [])


def _exists(test: str) -> bool:
    path, _, name = test.partition("[")[0].partition("::")
    return f"def {name}(" in (ROOT / path).read_text() if name else (ROOT / path).exists()
