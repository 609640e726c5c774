"""Imports add users and `wait` to new schedules, and leave stored ones as they are."""

from typing import Any

import pytest

from common.features.stage5.fields import WAIT
from dts_tools.crontab.agents import for_agents
from dts_tools.crontab.parsing import parse_crontab
from dts_tools.crontab.plan import ImportOptions, ImportStep, plan_import

pytestmark = pytest.mark.long

STAGE_5 = ImportOptions(new_users=True, new_wait=True)


def step(user: str, options: ImportOptions, earlier: ImportStep | None = None) -> ImportStep:
    stored = [{"scheduleId": earlier.schedule_id, **earlier.schedule.document()}] if earlier else []
    (only,) = plan_import(parse_crontab(f"0 3 * * * {user} /opt/backup", "UTC", system=True), stored, options).steps
    return only


def test_a_schedule_of_an_earlier_import_gets_its_user_only_on_request() -> None:
    earlier = step("postgres", ImportOptions())
    assert step("postgres", STAGE_5, earlier).action == "keep"
    changed = step("postgres", ImportOptions(replace=True, keep_users=True), earlier)
    assert (changed.action, changed.user) == ("change", "postgres")


def test_a_kept_user_stays_while_the_agents_are_away_and_follows_the_line() -> None:
    earlier = step("postgres", STAGE_5)
    assert step("postgres", ImportOptions(), earlier).action == "keep"
    assert step("backup", ImportOptions(), earlier).action == "differs"
    assert step("backup", ImportOptions(replace=True), earlier).user == "backup"
    assert step("postgres", ImportOptions(replace=True, keep_users=False), earlier).user == ""


def test_a_line_with_an_invalid_user_is_left_out() -> None:
    refused = step("a" * 100, STAGE_5)
    assert refused.action == "refuse"
    assert "user" in refused.message


@pytest.mark.parametrize(
    ("agent", "users", "wait"),
    [
        ({"lacks": [WAIT], "users": []}, False, False),
        ({"lacks": [], "users": []}, False, True),
        ({"lacks": [], "users": ["root"]}, True, True),
        ({"lacks": [], "users": [], "joined": True}, True, True),
    ],
)
def test_the_defaults_depend_on_the_agents(agent: dict[str, Any], users: bool, wait: bool) -> None:
    options = for_agents(ImportOptions(), [{"state": "live", **agent}])
    assert (options.new_users, options.new_wait) == (users, wait)
