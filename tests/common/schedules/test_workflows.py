"""Schedules that start workflows: the same rules, for the workflow as a whole."""

import pytest

from common.domain.errors import InvalidSchedule
from common.domain.status import Answer
from common.features.schedules.schedule import Schedule
from tests.common.schedules.conftest import ScheduleHarness

TASKS = {"extract": {"content": "x"}, "load": {"content": "x", "needs": ["extract"]}}
HOURLY = {"cron": "0 * * * *", "workflow": {"tasks": TASKS}}


def put(harness: ScheduleHarness, **fields: object) -> None:
    assert harness.service.put_schedule("job", Schedule.of(HOURLY | fields), "tester").answer is Answer.OK


def test_a_time_creates_all_tasks_of_the_workflow(harness: ScheduleHarness) -> None:
    put(harness)
    harness.all_due("01:00")
    shown = harness.service.workflow("job.20270301T010000Z")
    assert shown
    assert [(task["name"], task["needs"]) for task in shown["tasks"]] == [("extract", []), ("load", ["extract"])]
    task = harness.store.get("job.20270301T010000Z.extract")
    assert task
    assert task.spec.env == {"TASK_SCHEDULED_AT": "2027-03-01T01:00:00Z"}
    assert task.spec.tags == {"workflow": "job.20270301T010000Z", "schedule": "job"}
    (run,) = (harness.service.schedule("job") or {})["runs"]
    assert (run["workflowId"], run["status"]) == ("job.20270301T010000Z", "PENDING")


@pytest.mark.parametrize(
    ("overlap", "expected"),
    [
        ("skip", {"fired": ["10:00"], "skipped": ["11:00"]}),
        ("allow", {"fired": ["10:00", "11:00"]}),
        ("replace", {"fired": ["10:00", "11:00"]}),
    ],
)
def test_a_workflow_that_goes_on_meets_the_next_one(
    harness: ScheduleHarness, overlap: str, expected: dict[str, list[str]]
) -> None:
    harness.at("09:30")
    put(harness, overlap=overlap)
    harness.all_due("10:00")
    harness.store.cancel(["job.20270301T100000Z.extract"], "tester")
    harness.all_due("11:00")
    harness.now += 1
    harness.all_due()
    assert harness.became() == expected


def test_the_next_one_starts_when_all_tasks_have_ended(harness: ScheduleHarness) -> None:
    put(harness)
    harness.all_due("01:00")
    assert harness.service.cancel_workflow("job.20270301T010000Z", "tester") is Answer.OK
    harness.all_due("02:00")
    assert harness.became() == {"fired": ["01:00", "02:00"]}


def test_a_run_by_hand_and_a_backfill_name_the_workflows(harness: ScheduleHarness) -> None:
    put(harness, overlap="allow")
    started = harness.service.run_schedule("job", "tester", harness.now)
    assert started.document == {"workflowId": "job.20270301T000000Z.run", "waits": False}
    harness.all_due("02:30")
    filled = harness.service.backfill_schedule("job", "2027-03-01T01:00Z", "2027-03-01T02:00Z", "tester").document
    assert filled == {"workflowIds": ["job.20270301T010000Z"]}
    harness.all_due()
    assert harness.service.workflow("job.20270301T010000Z")


def test_a_workflow_for_which_there_is_no_agent_waits_and_says_so(harness: ScheduleHarness) -> None:
    put(harness, workflow={"tasks": {"deploy": {"content": "x", "onEach": True}}})
    harness.all_due("01:00")
    shown = harness.service.schedule("job")
    assert shown
    assert "no agent can run it now" in shown["trouble"]
    assert harness.became() == {}
    harness.leader._store.delete_schedules(["job"], "tester")


@pytest.mark.parametrize(
    ("said", "hint"),
    [
        ({"task": {"content": "x"}}, "either `task`"),
        ({"workflow": None}, "either `task`"),
        ({"workflow": {"workflowId": "a", "tasks": TASKS}}, "each run gets its own id"),
        ({"workflow": {"tasks": {"a": {"content": "x", "needs": ["b"]}}}}, "no task 'b'"),
    ],
)
def test_a_schedule_runs_either_a_task_or_a_workflow(said: dict[str, object], hint: str) -> None:
    with pytest.raises(InvalidSchedule, match=hint):
        Schedule.of(HOURLY | said)
