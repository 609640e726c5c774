"""Imported lines run at most once, and expire at their next time."""

from dataclasses import replace

import pytest

from common.domain.errors import InvalidSchedule
from common.features.schedules.runs import MANUAL, PendingRun, build_submission
from common.features.schedules.schedule import Schedule
from common.features.upgrades.versions import STAGE_5_FEATURES
from dts_tools.cli.commands.schedule_storing import Report, all_schedules
from dts_tools.cli.commands.schedule_users import put_lines
from dts_tools.crontab.parsing import parse_crontab
from dts_tools.crontab.plan import ImportOptions, plan_import
from tests.common.schedules.conftest import ScheduleHarness

FRIDAY = PendingRun.parse("20270305T090000Z")


def imports(harness: ScheduleHarness, *lacking: str) -> list[str]:
    """Import one line into a system that lacks these features. Returns what was done."""
    harness.store.announce("scheduler s1", STAGE_5_FEATURES.difference(lacking), 10**6)
    lines = parse_crontab("0 * * * * /opt/job", "UTC", system=False)
    steps = plan_import(lines, all_schedules(harness.service), ImportOptions(new_wait=True)).steps
    put_lines(harness.service, steps, Report(lambda _: None))
    return [step.action for step in steps]


def deadline(turn: PendingRun = FRIDAY, within: str | None = None, **fields: object) -> str:
    task = {"content": "true", "startWithin": within}
    schedule = Schedule.of({"cron": "0 9 * * 1-5", "startByNext": True, "task": task} | fields)
    return (build_submission(schedule, "job", turn).start_by or "")[5:16]


def test_runs_do_not_pile_up_while_their_machine_is_off(harness: ScheduleHarness) -> None:
    harness.at("09:30")
    assert imports(harness) + imports(harness) == ["create", "keep"]
    for hour in (10, 11, 12):
        harness.all_due(f"{hour}:00")
    harness.store.expire("leader")
    runs = [harness.store.get(f"job.20270301T{hour}0000Z") for hour in (10, 11, 12)]
    assert [run.result and run.result.reason for run in runs if run] == ["EXPIRED", "EXPIRED", None]
    assert {(run.spec.max_lost, run.spec.on_agent_lost) for run in runs if run} == {(1, "wait")}


def test_a_system_without_stage_5_gets_the_line_without_its_fields(harness: ScheduleHarness) -> None:
    assert imports(harness, *STAGE_5_FEATURES) + imports(harness) == ["create", "keep"]
    (stored,) = all_schedules(harness.service)
    assert "maxLost" not in stored["task"]
    assert not stored.get("startByNext")


def test_the_deadline_is_when_the_next_run_is_due() -> None:
    assert deadline() == deadline(within="5d") == "03-08T09:00"
    assert deadline(within="1h") == "03-05T10:00"
    assert "03-08T09:00" < deadline(jitter=7200) < "03-08T11:00"
    assert deadline(replace(FRIDAY, how=MANUAL)) == deadline(until="2027-03-06T00:00:00Z") == ""
    with pytest.raises(InvalidSchedule, match="only with `task`"):
        deadline(task=None, job="report")
