"""The warnings of a scheduled job's run that starts beside another one, or without a scheduled time."""

from typing import Any

import pytest

from common.domain.attempt import Attempt
from common.domain.errors import Rejected
from common.domain.task import Submission
from common.features.admission.variable_mistakes import relies_on
from common.store.assign import Assignment
from common.store.leases import Leases
from tests.stage5.automation.jobs.references.conftest import System

pytestmark = pytest.mark.long

HOURLY = {"cron": "0 * * * *"}
FIRST, SECOND, THIRD = (f"backup.20270301T0{hour}0000Z" for hour in (1, 2, 3))
UNGUARDED = 'ls "/data/${TASK_SCHEDULED_AT%T*}"'
both_kinds = pytest.mark.parametrize("kind", ["task", "workflow"])


def put(system: System, kind: str = "task", content: str = "true", **fields: Any) -> None:
    task = {"content": content}
    work = task if kind == "task" else {"tasks": {"a": task, "b": task}}
    system.put_job("backup", **{kind: work, "schedule": HOURLY} | fields)


def by_hand(system: System) -> str:
    started = system.jobs.run_job("backup", {}, "ann")
    return str(started.get("taskId") or started["workflowId"])


def warnings(system: System, run: str) -> list[str]:
    if workflow := system.service.workflow(run):
        return [warning["message"] for warning in workflow["warnings"]]
    return [warning.message for warning in system.task(run).warnings]


def cancel(system: System, run: str) -> None:
    system.service.cancel([run, f"{run}.a", f"{run}.b"], "ann")


def retry(system: System, run: str) -> None:
    system.service.retry([run, f"{run}.a", f"{run}.b"], "ann")


@both_kinds
def test_a_run_by_hand_and_the_next_scheduled_run_start_with_a_warning(system: System, kind: str) -> None:
    put(system, kind)
    system.leader.all_due("01:00")
    (warning,) = warnings(system, by_hand(system))
    assert "before backup#1 had ended" in warning
    assert "`oneAtATime: true`" in warning
    assert warnings(system, FIRST) == []
    cancel(system, FIRST)
    system.leader.all_due("02:00")
    assert "before backup#2 had ended" in warnings(system, "backup.20270301T020000Z")[0]


@both_kinds
def test_a_retry_beside_a_scheduled_run_is_warned(system: System, kind: str) -> None:
    put(system, kind)
    run = by_hand(system)
    cancel(system, run)
    system.leader.all_due("01:00")
    assert warnings(system, FIRST) == []
    retry(system, run)
    assert "before backup#2 had ended" in warnings(system, run)[0]


def put_without_job(system: System, kind: str, overlap: str = "skip", **fields: Any) -> None:
    task = {"content": "true", **fields}
    work = task if kind == "task" else {"tasks": {"a": task, "b": task}}
    system.put_schedule("backup", **{kind: work, "overlap": overlap})


@both_kinds
def test_a_retry_beside_the_next_run_of_a_schedule_without_a_job_is_warned(system: System, kind: str) -> None:
    put_without_job(system, kind)
    system.leader.all_due("01:00")
    cancel(system, FIRST)
    system.leader.all_due("02:00")
    retry(system, FIRST)
    (warning,) = warnings(system, FIRST)
    assert f"before {SECOND} had ended" in warning
    assert "`limits: {backup: 1}`" in warning
    assert warnings(system, SECOND) == []


@both_kinds
def test_a_schedule_without_a_job_warns_the_run_that_it_starts_beside_a_retry(system: System, kind: str) -> None:
    put_without_job(system, kind)
    system.leader.all_due("01:00")
    cancel(system, FIRST)
    system.leader.all_due("02:00")
    cancel(system, SECOND)
    retry(system, FIRST)
    assert warnings(system, FIRST) == []
    system.leader.all_due("03:00")
    assert f"before {FIRST} had ended" in warnings(system, THIRD)[0]
    cancel(system, FIRST)
    cancel(system, THIRD)
    system.leader.all_due("04:00")
    assert warnings(system, "backup.20270301T040000Z") == []


@pytest.mark.parametrize("fields", [{"overlap": "allow"}, {"limits": {"backup": 1}}])
def test_a_retry_that_may_overlap_or_cannot_gets_no_warning(system: System, fields: dict[str, Any]) -> None:
    put_without_job(system, "task", **fields)
    system.leader.all_due("01:00")
    cancel(system, FIRST)
    system.leader.all_due("02:00")
    retry(system, FIRST)
    assert warnings(system, FIRST) == []


def test_a_schedule_that_names_the_job_counts_too(system: System) -> None:
    put(system, schedule=None)
    by_hand(system)
    system.put_schedule(job="backup", params={}, overlap="queue")
    system.leader.all_due("01:00")
    assert "backup#1" in warnings(system, "sales.20270301T010000Z")[0]
    assert "backup#2" in warnings(system, by_hand(system))[0]


def test_a_step_that_names_the_job_counts_from_its_start_and_not_against_its_own_run(system: System) -> None:
    def start(task_id: str) -> list[str]:
        system.store.assign([Assignment(task_id, "agent-1", "b")], "leader", 1)
        system.store.start([Attempt(task_id, 1)], "agent-1", "b")
        return warnings(system, task_id)

    put(system)
    Leases(system.store.redis, system.store.keys).take("agent-1", "b", 600, {"slots": 4})
    system.submit({name: {"job": "backup"} for name in "abc"})
    assert start("w.a") == start("w.b") == []
    assert "backup#1" in warnings(system, by_hand(system))[0]
    assert "backup#4" in start("w.c")[0]


@pytest.mark.parametrize(
    ("kind", "fields"),
    [
        ("task", {"schedule": None}),
        ("task", {"schedule": HOURLY | {"overlap": "allow"}}),
        ("task", {"task": {"content": "true", "limits": {"backup": 1}}}),
        ("task", {"oneAtATime": False}),
        ("workflow", {"oneAtATime": True}),
    ],
)
def test_runs_that_may_overlap_or_cannot_get_no_warning(system: System, kind: str, fields: dict[str, Any]) -> None:
    put(system, kind, **fields)
    by_hand(system)
    system.leader.all_due("01:00")
    by_hand(system)
    assert not any(warnings(system, run) for run in system.runs("backup"))


def test_two_schedules_with_different_parameters_get_no_warning(system: System) -> None:
    for region in ("eu", "us"):
        system.put_schedule(region, params={"day": "today", "region": region}, overlap="skip")
    system.leader.all_due("01:00")
    assert [warnings(system, run) for run in system.runs()] == [[], []]


@both_kinds
def test_only_a_run_without_a_scheduled_time_is_refused_for_reading_it(system: System, kind: str) -> None:
    put(system, kind, UNGUARDED, oneAtATime=False)
    system.leader.all_due("01:00")
    with pytest.raises(Rejected, match="TASK_SCHEDULED_AT, which is empty"):
        by_hand(system)
    assert system.runs("backup") == [FIRST]

    cancel(system, FIRST)
    retry(system, FIRST)
    cancel(system, FIRST)
    assert system.service.run_schedule("backup", "ann").answer.done


def test_a_step_that_names_the_job_has_the_time_only_in_a_scheduled_workflow(system: System) -> None:
    put(system, content=UNGUARDED, schedule=None)
    steps = {"a": {"job": "backup"}}
    with pytest.raises(Rejected, match="the job backup reads TASK_SCHEDULED_AT"):
        system.submit(steps)
    system.put_schedule(workflow={"tasks": steps})
    system.leader.all_due("01:00")
    assert warnings(system, "sales.20270301T010000Z") == []


@pytest.mark.parametrize(
    ("script", "needs_time"),
    [
        ("ls /data/${VAR%T*}", True),
        ('day=$(date -d "$VAR" +%F); [ -n "$day" ]', True),
        ("ls /data/${VAR:0:10}", True),
        ("ls /data/${VAR:-}", False),
        ("echo ${VAR:-by hand}; ls /data/$VAR", True),
        ('[ -d "/data/$VAR" ] && ls', True),
        (': "${VAR:?}"; ls /data/${VAR%T*}', False),
        ("at=${VAR:-$(date +%F)}; ls /data/${at%T*}", False),
        ('if [ -z "${VAR:-}" ]; then exit 1; fi; ls /data/$VAR', False),
        ('[ "$VAR" = "" ] || ls /data/$VAR', False),
        ('day="${VAR%T*}"; test -n "$day" && ls /data/$day', False),
        ("day=${VAR%T*}; day=${day:-$(date +%F)}", False),
        ("# not $VAR\necho $VAR_OTHER", False),
        ("import os; print(os.environ.get('VAR', '')[:10])", False),
        ("import os; print(os.environ['VAR'])", True),
        ("import os\nat = os.getenv('VAR')\nif at: print(at)", False),
    ],
)
def test_a_script_needs_the_time_unless_it_tests_it_or_has_a_default(script: str, needs_time: bool) -> None:
    task = {"content": script.replace("VAR", "TASK_SCHEDULED_AT"), "type": "PYTHON" if "import" in script else "SHELL"}
    assert relies_on(Submission.of(**task), "TASK_SCHEDULED_AT") == needs_time
