"""The last result of a schedule, and the search for schedules and failures."""

from typing import Any

import pytest
from redis.client import Pipeline

from common.domain.attempt import Attempt, FinishedAttempt, LogChunk
from common.domain.result import Reason, Result, failure, success
from common.features.schedules.schedule import Schedule
from common.store.assign import Assignment
from common.store.leases import Leases
from tests.common.schedules.conftest import ScheduleHarness

FULL = failure(Reason.EXIT_CODE, "exit code 28", exit_code=28)
STEPS = {"dump": {"content": "pg_dump shop"}, "alarm": {"content": "page", "needs": ["dump"], "when": "failure"}}


def end(harness: ScheduleHarness, task_id: str, result: Result) -> None:
    assert Leases(harness.redis, harness.store.keys).take("agent-1", "b", 600, {"slots": 4})
    ((_, number),) = harness.store.assign([Assignment(task_id, "agent-1", "b")], "leader", harness.epoch)
    harness.store.start([Attempt(task_id, number)], "agent-1", "b")
    attempt = Attempt(task_id, number, "agent-1", "b")
    harness.store.report([FinishedAttempt(attempt, result, LogChunk(attempt, 0, ""))], "agent-1")
    harness.store.promote("leader")


def listed(harness: ScheduleHarness) -> dict[str, Any]:
    """Return the only schedule. The list and the schedule's own document must agree."""
    (found,), _ = harness.service.schedules(10)
    shown = harness.service.schedule("job") or {}
    assert found["lastResult"] in [None, *shown["runs"]]
    assert found["running"] == shown["running"]
    return found


def ids(page: dict[str, Any]) -> list[str]:
    return [one["scheduleId"] for one in page["schedules"]]


def purge(harness: ScheduleHarness) -> None:
    """Let the retention pass while the schedule is paused."""
    harness.service.pause_schedule("job", "tester")
    harness.now += 30 * 86_400
    assert harness.store.purge("tester")


def test_a_failure_stays_the_last_result_until_the_next_run_has_ended(harness: ScheduleHarness) -> None:
    harness.put()
    harness.all_due("01:00")
    assert (listed(harness)["lastResult"], listed(harness)["running"]) == (None, ["job.20270301T010000Z"])

    end(harness, "job.20270301T010000Z", FULL)
    last = listed(harness)["lastResult"]
    assert (last["status"], last["reason"], last["exitCode"]) == ("FAILED", "EXIT_CODE", 28)
    assert (last["taskId"], last["finishedAt"][:16]) == ("job.20270301T010000Z", "2027-03-01T01:00")
    assert listed(harness)["running"] == []

    # The next run hangs, and six times are skipped.
    for hour in range(2, 9):
        harness.all_due(f"0{hour}:00")
    assert listed(harness)["lastResult"] == last
    harness.ends("02:00")
    assert listed(harness)["lastResult"]["status"] == "SUCCESS"


def test_a_missed_time_is_a_result(harness: ScheduleHarness) -> None:
    harness.put(catchUp="none")
    harness.all_due("01:00")
    harness.ends("01:00")
    harness.all_due("02:50")
    last = listed(harness)["lastResult"]
    assert (last["outcome"], last["time"], last["status"]) == ("missed", "2027-03-01T02:00:00Z", None)
    assert ids(harness.service.find_schedules("", True, 10)) == ["job"]


def test_the_last_result_outlasts_its_task(harness: ScheduleHarness) -> None:
    harness.put()
    for clock, result in (("01", FULL), ("02", success()), ("03", FULL)):
        harness.all_due(f"{clock}:00")
        end(harness, f"job.20270301T{clock}0000Z", result)
    before = listed(harness)["lastResult"]
    purge(harness)
    assert harness.store.get(before["taskId"]) is None
    assert listed(harness)["lastResult"] == before | {"reason": None, "exitCode": None}


@pytest.mark.parametrize(("result", "status"), [(FULL, "FAILED"), (success(), "SUCCESS")])
def test_the_result_of_a_workflow_is_that_of_all_its_tasks(
    harness: ScheduleHarness, result: Result, status: str
) -> None:
    harness.service.put_schedule("job", Schedule.of({"cron": "0 * * * *", "workflow": {"tasks": STEPS}}), "tester")
    harness.all_due("01:00")
    end(harness, "job.20270301T010000Z.dump", result)
    if result is FULL:
        assert listed(harness)["lastResult"] is None
        end(harness, "job.20270301T010000Z.alarm", success())
    last = listed(harness)["lastResult"]
    assert (last["workflowId"], last["status"]) == ("job.20270301T010000Z", status)
    purge(harness)
    assert harness.store.workflow_status(last["workflowId"]) is None
    assert listed(harness)["lastResult"] == last


def test_schedules_are_found_by_id_name_and_command(harness: ScheduleHarness) -> None:
    runs: dict[str, dict[str, Any]] = {
        "backup": {"task": {"content": ["restic", "backup", "/srv"], "name": "Größe"}},
        "report": {"task": {"content": 'mail -s "Report" ops'}},
        "shop": {"workflow": {"tasks": STEPS}},
    }
    for name, run in runs.items():
        harness.service.put_schedule(name, Schedule.of({"cron": "0 * * * *"} | run), "tester")
    searches = {"BACK": ["backup"], "/srv restic": ["backup"], "größe": ["backup"], '"report"': ["report"]}
    for search, expected in (searches | {"pg_dump": ["shop"], "alarm": ["shop"], "content": []}).items():
        assert ids(harness.service.find_schedules(search, False, 10)) == expected, search
    first = harness.service.find_schedules("", False, 2)
    assert (ids(first), first["total"], first["failing"]) == (["backup", "report"], 3, 0)
    assert ids(harness.service.find_schedules("", False, 2, first["cursor"])) == ["shop"]


def test_more_schedules_need_no_more_requests(harness: ScheduleHarness, monkeypatch: pytest.MonkeyPatch) -> None:
    def requests_after_adding(numbers: range, clock: str) -> int:
        for number in numbers:
            run = {"workflow": {"tasks": STEPS}} if number % 2 else {"task": {"content": "true"}}
            harness.service.put_schedule(f"job-{number}", Schedule.of({"cron": "0 * * * *", **run}), "tester")
        harness.all_due(clock)
        sent: list[object] = []
        execute, command = Pipeline.execute, harness.redis.execute_command
        with monkeypatch.context() as patch:
            patch.setattr(Pipeline, "execute", lambda *a, **k: (sent.append(a), execute(*a, **k))[1])
            patch.setattr(harness.redis, "execute_command", lambda *a, **k: (sent.append(a), command(*a, **k))[1])
            assert len(ids(harness.service.find_schedules("", False, 100))) == numbers.stop
        return len(sent)

    assert requests_after_adding(range(2), "01:00") == requests_after_adding(range(2, 30), "02:00") > 0
