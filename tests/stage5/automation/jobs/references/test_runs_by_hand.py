"""A run without a scheduled time is refused if its command needs one."""

from typing import Any

import pytest

from common.domain.errors import Rejected
from common.domain.task import Submission
from common.features.admission.variable_mistakes import relies_on
from tests.stage5.automation.jobs.references.conftest import System

pytestmark = pytest.mark.long

HOURLY = {"cron": "0 * * * *"}
FIRST = "backup.20270301T010000Z"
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
