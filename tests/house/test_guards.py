"""The lists of safety checks name code that exists. Switching the checks off takes minutes, and is done by hand."""

from tests.chaos.teams.guards import GUARDS as TEAMS
from tests.joined.guards import GUARDS as JOINED
from tests.simulation.guards import GUARDS as SIMULATED
from tests.stage1.guards import GUARDS as STAGE_1
from tests.stage1.guards import ROOT


def test_each_check_is_in_its_file_once_and_has_its_tests() -> None:
    guards = [*STAGE_1, *JOINED, *TEAMS, *(guard for one in SIMULATED for guard in (one.guard, one.double) if guard)]
    code = [(one.name, old) for one in guards for old, _ in one.lines if (ROOT / one.file).read_text().count(old) != 1]
    tests = [test for one in guards for test in one.tests if not (ROOT / test.partition("::")[0]).exists()]
    assert (code, tests) == ([], [])
