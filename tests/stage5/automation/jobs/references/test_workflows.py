"""Tasks of workflows that name a job."""

from typing import Any

import pytest

from common.domain.errors import AlreadyDone, InvalidJob, InvalidWorkflow
from common.domain.status import Answer
from common.features.stage5.jobs.job_run import JobRun
from common.features.workflows.workflow import Workflow
from tests.stage5.automation.jobs.conftest import DAY, RELEASE, REPORT
from tests.stage5.automation.jobs.references.conftest import YESTERDAY, System

pytestmark = pytest.mark.long

STEP: dict[str, Any] = {"job": "report", "params": DAY}
CLOSING: dict[str, Any] = {
    "params": {"date": {"type": "date"}, "note": {"default": "x"}},
    "workflow": {
        "tasks": {
            "sales": {"job": "report", "params": {"day": {"from": "date"}}},
            "mail": {"content": "mail", "needs": ["sales"]},
        }
    },
}


def test_the_task_is_a_run_of_the_job(system: System) -> None:
    assert system.submit({"load": {"content": "load"}, "sales": STEP | {"needs": ["load"], "when": "always"}}).done
    spec = system.task("w.sales").spec
    assert (spec.content, spec.needs, spec.when) == (REPORT["task"]["content"], ["w.load"], "always")
    assert system.run_of("w.sales") == JobRun("report", 1, DAY | {"region": "eu"}, "bob")
    assert (system.runs(), system.task("w.load").job) == (["w.sales"], None)


@pytest.mark.parametrize(
    ("task", "message"),
    [
        (STEP | {"env": {"PATH": "/tmp"}, "cwd": "/"}, "cwd, env: a task that names a job has only"),
        (STEP | {"content": "id"}, "content: a task that names a job"),
        (STEP | {"shards": 2}, "shards: a task that names a job"),
        ({"job": "report"}, "tasks.a: job 'report': the parameter 'day' is required"),
        ({"job": "report", "params": {"day": {"from": "x"}}}, "only a job has parameters"),
        ({"job": "nope"}, "tasks.a: there is no job 'nope'"),
        ({"job": "release", "params": {"nope": 1}}, "'nope' does not exist"),
        ({"params": {"day": {"from": "day"}}, "content": "id"}, "only a job has parameters"),
        ({}, "content: is missing"),
    ],
)
def test_a_wrong_task_starts_nothing(system: System, task: dict[str, Any], message: str) -> None:
    system.put_job("release", **RELEASE)
    with pytest.raises(InvalidWorkflow, match=message):
        system.submit({"a": task, "b": {"content": "true"}})
    assert not any(system.store.counts().values())


def test_the_store_alone_does_not_take_it(system: System) -> None:
    with pytest.raises(InvalidWorkflow, match="names a job"):
        system.store.put_workflow("w", Workflow.of({"tasks": {"a": STEP}}), "bob")


def test_a_repeated_request_is_the_same_and_running_it_again_takes_the_newest_revision(system: System) -> None:
    system.submit({"a": STEP})
    system.put_job(task={"content": "new"})
    assert system.service.repeat_workflow("w", "bob") == "w-2"
    assert system.task("w-2.a").spec.content == "new"
    system.jobs.delete_job("report", "ann")
    assert (system.submit({"a": STEP}), system.submit({"b": STEP})) == (Answer.SAME, Answer.CONFLICT)


def test_in_a_schedules_workflow_it_counts_from_the_nominal_time(system: System) -> None:
    system.put_schedule(workflow={"tasks": {"a": {"job": "report", "params": YESTERDAY}}}, timezone="America/Lima")
    system.leader.all_due("01:00")
    run_id = "sales.20270301T010000Z"
    assert system.run_of(f"{run_id}.a") == JobRun("report", 1, {"day": "2027-02-27", "region": "eu"}, "schedule:sales")
    assert system.task(f"{run_id}.a").spec.tags == {"schedule": "sales", "workflow": run_id}
    with pytest.raises(AlreadyDone, match="is doing this work"):
        system.service.repeat_workflow(run_id, "bob")
    with pytest.raises(InvalidJob, match="schedule 'sales'"):
        system.jobs.delete_job("report", "ann")


def test_a_workflow_job_passes_on_only_the_parameters_that_it_names(system: System) -> None:
    system.put_job("closing", **CLOSING)
    run_id = system.jobs.run_job("closing", {"date": "2027-01-03"}, "bob")["workflowId"]
    assert system.task(f"{run_id}.sales").spec.env == {"PARAM_DAY": "2027-01-03", "PARAM_REGION": "eu"}
    assert system.run_of(f"{run_id}.mail").job_id == "closing"
    assert (system.runs("closing"), system.runs()) == ([run_id], [f"{run_id}.sales"])


def test_a_value_that_is_passed_on_is_checked_again(system: System) -> None:
    step = {"job": "report", "params": DAY | {"region": {"from": "where"}}}
    system.put_job("closing", params={"where": {}}, workflow={"tasks": {"a": step}})
    with pytest.raises(InvalidWorkflow, match="'region' takes one of eu, us"):
        system.jobs.run_job("closing", {"where": "$(id)"}, "bob")
    assert system.runs("closing") == []


@pytest.mark.parametrize(
    ("params", "message"), [({"day": {}}, "not a parameter of the workflow's job"), ({"date": {}}, "has the type date")]
)
def test_a_parameter_that_cannot_be_passed_on_is_refused(system: System, params: dict[str, Any], message: str) -> None:
    with pytest.raises(InvalidJob, match=message):
        system.put_job("closing", **CLOSING | {"params": params})


def test_a_job_that_a_workflow_job_names_cannot_be_broken(system: System) -> None:
    system.put_job("closing", **CLOSING)
    with pytest.raises(InvalidJob, match=r"job 'closing': .*does not exist"):
        system.put_job(task=None, workflow=RELEASE["workflow"], params={})
    with pytest.raises(InvalidJob, match=r"job 'closing': .*it names the job 'report'"):
        system.jobs.delete_job("report", "ann")


def test_a_job_cannot_name_itself(system: System) -> None:
    with pytest.raises(InvalidJob, match="form a circle: report → report"):
        system.put_job(task=None, workflow={"tasks": {"a": STEP}})


def test_a_missing_secret_of_the_job_fails_the_submission(system: System) -> None:
    system.put_job(task=REPORT["task"] | {"secrets": {"PGPASSWORD": "db"}})
    with pytest.raises(InvalidWorkflow, match="there is no secret db"):
        system.submit({"a": STEP})
