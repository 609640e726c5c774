"""All lists of safety checks that a program can switch off, and the tests that must notice it."""

from tests.chaos.teams.guards import GUARDS as TEAMS
from tests.house.guards import GUARDS as HOUSE
from tests.stage1.guards import GUARDS as STAGE_1
from tests.stage5.agents.joined.guards import GUARDS as JOINED
from tests.stage5.history.archive.trouble.guards import GUARDS as ARCHIVE

GUARDS = (*STAGE_1, *JOINED, *TEAMS, *ARCHIVE, *HOUSE)
GUARD_TESTS = sorted({test for guard in GUARDS for test in guard.tests if test.startswith("tests/")})
