"""Each job numbers its runs."""

import pytest

from dts_tools.doctor.history.run_numbers import check_run_numbers
from stage5_ops.base.runs import Run, RunRef, shown_state
from stage5_ops.history.runs.reader import RunReader
from tests.stage4.api.conftest import ApiBackend, ApiClient
from tests.stage5.automation.jobs.conftest import put, start

pytestmark = pytest.mark.long

TASK = {"task": {"content": "true"}}
WORKFLOW = {"workflow": {"tasks": {"a": {"content": "true"}}}}
RUNS = "/api/v1/jobs/job/runs"


def test_a_job_counts_on_after_it_was_deleted_and_a_repeated_request_takes_no_number(api: ApiClient) -> None:
    put(api, "job", TASK)
    (first,) = {api("POST", RUNS, {"requestId": "once"}).json["taskId"] for _ in range(2)}
    api("DELETE", "/api/v1/jobs/job")
    assert api("GET", f"{RUNS}/1").json == {"taskId": first}
    put(api, "job", WORKFLOW)
    second = start(api, "job", {})
    assert api("GET", f"{RUNS}/2").json == {"workflowId": second}
    assert {api("GET", f"{RUNS}/{text}").status for text in ("3", "0", "01", "x", "9" * 30)} == {404}


def test_schedules_and_steps_of_other_jobs_count_too(api: ApiClient, backend: ApiBackend) -> None:
    put(api, "job", TASK | {"schedule": {"cron": "0 0 1 1 *"}})
    put(api, "outer", {"workflow": {"tasks": {"own": {"content": "true"}, "named": {"job": "job"}}}})
    api("POST", "/api/v1/schedules/job/run")
    outer = start(api, "outer", {})
    names = [RunReader(backend.store).name_of(RunRef("task", f"{outer}.{step}")) for step in ("own", "named")]
    assert names == ["outer#1.own", "job#2"]


def test_a_run_from_an_earlier_version_keeps_its_id_as_its_title(api: ApiClient, backend: ApiBackend) -> None:
    put(api, "job", WORKFLOW)
    old, _ = start(api, "job", {}), start(api, "job", {})
    backend.redis.hdel(f"workflow:{old}", "jobNumber")
    assert {Run.of(run).title for run in api("GET", RUNS).json["runs"]} == {old, "job #2"}
    assert api("GET", f"/api/v1/workflows/{old}").json["job"]["number"] is None


@pytest.mark.parametrize("job", [TASK, WORKFLOW], ids=["task", "workflow"])
def test_a_run_waits_for_approval_in_every_document(api: ApiClient, job: dict[str, object]) -> None:
    put(api, "job", job | {"approval": {"role": "operator"}, "schedule": {"cron": "0 0 1 1 *"}})
    api("POST", "/api/v1/schedules/job/run")
    path = RunRef.of(api("GET", f"{RUNS}/1").json).api_path

    def states() -> set[str]:
        lists = api("GET", RUNS).json["runs"] + api("GET", "/api/v1/jobs").json["jobs"][0]["runs"]
        lists += api("GET", "/api/v1/schedules/job").json["runs"]
        return {shown_state(form) for run in (api("GET", path).json, *lists) for form in (run, Run.of(run))}

    assert states() == {"APPROVAL"}
    api("DELETE", path)
    assert states() == {"CANCELLED"}


def test_the_checker_finds_a_lost_counter_and_a_repeated_number(api: ApiClient, backend: ApiBackend) -> None:
    def found() -> str:
        return "".join(map(str, check_run_numbers(backend.redis, backend.store.keys)))

    put(api, "job", TASK)
    start(api, "job", {})
    assert found() == ""
    backend.redis.delete("jobs:numbers")
    assert "counted only to 0" in found()
    start(api, "job", {})
    assert "job#1 is also the number of" in found()
