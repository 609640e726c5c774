"""A run is an ordinary task or workflow that records its job."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from common.clock import SystemClock
from common.domain.result import Reason, failure
from common.features.audit.entry import AuditQuery
from common.features.workflows.workflow import Workflow
from common.store.base import Limits
from common.store.tasks import TaskStore
from dts_tools.lab.until import until
from stage5_ops.automation.jobs import api_models, starting
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.operations import StoreJobs
from stage5_ops.automation.jobs.runs import Revision, RunRequest, build_run
from tests.stage4.api.conftest import ApiBackend, ApiClient
from tests.stage5.automation.jobs.conftest import DAY, RELEASE, REPORT, put, start

pytestmark = pytest.mark.long

RUNS = "/api/v1/jobs/job/runs"
FAILURE = failure(Reason.EXIT_CODE, "exit code 3", exit_code=3)
PARAMS = {"params": {"day": {"type": "date", "default": "today"}}}
KINDS = [PARAMS | {"task": REPORT["task"]}, PARAMS | {"workflow": RELEASE["workflow"]}]
REFUSING = [{"task": {"content": "no parameters"}}, PARAMS | {"task": {"content": "x", "secrets": {"A": "missing"}}}]
each_kind = pytest.mark.parametrize("job", KINDS, ids=["task", "workflow"])


def _runs(api: ApiClient, job_id: str = "job") -> list[dict[str, Any]]:
    answer = api("GET", f"/api/v1/jobs/{job_id}/runs")
    api_models.JobRunPage.model_validate_json(answer.body)
    return list(answer.json["runs"])


def _while_built(monkeypatch: pytest.MonkeyPatch, act: Callable[[], object]) -> None:
    """Do something once, after the job was read and before its run is stored."""

    def build(*arguments: Any) -> Any:
        monkeypatch.undo()
        act()
        return build_run(*arguments)

    monkeypatch.setattr(starting, "build_run", build)


def test_a_run_records_its_job_also_after_a_retry(api: ApiClient, backend: ApiBackend) -> None:
    put(api, "job", REPORT)
    answer = api("POST", RUNS, {"params": DAY})
    task_id = answer.json["taskId"]
    assert (answer.status, answer.json) == (201, {"taskId": task_id, "status": "PENDING"})
    backend.ends(backend.run(task_id), FAILURE)
    (run,) = _runs(api)
    assert (run["status"], run["reason"], run["exitCode"]) == ("FAILED", "EXIT_CODE", 3)
    put(api, "job", {"task": {"content": "something else"}})
    assert api("POST", f"/api/v1/tasks/{task_id}/retry").status == 200
    task = api("GET", answer.headers["Location"]).json
    assert task["job"] == {
        "jobId": "job",
        "number": 1,
        "revision": 1,
        "params": DAY | {"region": "eu"},
        "startedBy": "api-1",
        "retried": True,
    }
    assert (task["name"], task["content"], task["onAgentLost"]) == ("job", REPORT["task"]["content"], "wait")
    assert [(run["status"], run["finishedAt"], run["reason"]) for run in _runs(api)] == [("PENDING", None, None)]


def test_a_workflow_is_one_run_and_its_copy_is_another(api: ApiClient, backend: ApiBackend) -> None:
    put(api, "job", RELEASE)
    run_id = start(api, "job", {"version": "2"})
    job = api("GET", f"/api/v1/workflows/{run_id}").json["job"]
    assert job["params"] == {"version": "2"}
    assert api("GET", f"/api/v1/tasks/{run_id}.ship").json["job"] == job
    held = backend.run(f"{run_id}.build")
    assert _runs(api)[0]["status"] == "RUNNING"
    backend.ends(held, FAILURE)
    backend.store.promote("leader")
    copy = api("POST", f"/api/v1/workflows/{run_id}/retry", {"all": True}).json["workflowId"]
    for path in (f"workflows/{copy}", f"tasks/{copy}.ship"):
        assert api("GET", f"/api/v1/{path}").json["job"] == job | {"number": 2}
    runs = {run["workflowId"]: (run["status"], run["exitCode"]) for run in _runs(api)}
    assert runs == {run_id: ("FAILED", 3), copy: ("PENDING", None)}


def test_tasks_are_found_by_their_job_and_not_by_a_name_or_tag(api: ApiClient) -> None:
    for name in ("report", "report-eu", "other"):
        put(api, name, KINDS[0])
    ids = [start(api, name) for name in ("report", "report-eu", "other")]
    api.submit(name="report", tags={"job": "report"})
    for query, found in (
        ("job=report", ids[:1]),
        ("job=report*", ids[:2]),
        ("job=*", ids),
        ("job=x&job=other", ids[2:]),
    ):
        assert [task["taskId"] for task in api("GET", f"/api/v1/tasks?order=oldest&{query}").json["tasks"]] == found


@pytest.mark.parametrize(
    ("body", "name"),
    [
        (b'{"params": {"text": "%s"}}' % (b"x" * 1_000_000), "text"),
        (b'{"params": {"text": "a\\u0000"}}', "text"),
        (b'{"params": {"text": "-rf"}}', "text"),
        (b'{"params": {"n": %s}}' % (b"9" * 400), "n"),
        (b'{"params": {"n": {"a": [1]}}}', "n"),
        (b'{"params": {"%s": 1}}' % (b"y" * 100_000), "y" * 46 + "..."),
    ],
    ids=["1 MB", "NUL", "dash", "long number", "object", "long name"],
)
def test_a_wrong_parameter_is_named_and_starts_nothing(api: ApiClient, body: bytes, name: str) -> None:
    put(
        api,
        "job",
        {"params": {"text": {"default": ""}, "n": {"type": "integer", "default": 1}}, "task": {"content": "x"}},
    )
    refused = api("POST", RUNS, body)
    assert (refused.status, refused.code, list(refused.json["params"])) == (422, "INVALID_PARAMS", [name])
    assert len(refused.body) < 1000
    assert not api("GET", "/api/v1/tasks").json["tasks"]


def test_a_request_takes_no_field_but_params(api: ApiClient) -> None:
    put(api, "job", KINDS[0])
    assert api("POST", RUNS, {"env": {"LD_PRELOAD": "x"}}).code == "INVALID_BODY"
    assert api("POST", RUNS).status == 201


@each_kind
def test_a_repeated_request_is_the_same_run_whatever_has_changed(
    api: ApiClient, job: dict[str, Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    put(api, "job", job)
    request = {"params": {"day": "today"}, "requestId": "r"}
    first = api("POST", RUNS, request)
    tomorrow = SystemClock().time() + 86_400
    changes = [
        lambda: monkeypatch.setattr(SystemClock, "time", lambda _: tomorrow),
        *(lambda other=other: put(api, "job", other) for other in (*KINDS, *REFUSING)),
    ]
    for change in changes:
        change()
        again = api("POST", RUNS, request)
        assert (again.status, again.json) == (200, first.json | {"existed": True})
    api("DELETE", "/api/v1/jobs/job")
    again = api("POST", RUNS, request)
    assert (again.status, again.json) == (200, first.json | {"existed": True, "status": "CANCELLED"})
    assert api("POST", RUNS, request | {"params": DAY}).code == "ID_TAKEN"
    assert len(_runs(api)) == 1


@each_kind
def test_two_equal_requests_at_once_start_one_run(
    api: ApiClient, job: dict[str, Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    put(api, "job", job)
    _while_built(monkeypatch, lambda: api("POST", RUNS, {"requestId": "r"}))
    assert api("POST", RUNS, {"requestId": "r"}).json["existed"]
    assert len(_runs(api)) == 1


def test_a_request_id_belongs_to_one_job(api: ApiClient) -> None:
    api.submit(requestId="r")
    api.submit(taskId=starting.run_id_of("job", "taken"))
    for name in ("job", "other"):
        put(api, name, KINDS[0])
        assert api("POST", f"/api/v1/jobs/{name}/runs", {"requestId": "r"}).status == 201
    assert api("POST", RUNS, {"requestId": "taken"}).code == "ID_TAKEN"


@each_kind
def test_a_call_that_is_repeated_after_a_lost_answer_finds_its_run(backend: ApiBackend, job: dict[str, Any]) -> None:
    jobs = StoreJobs.on(backend.service)
    jobs.put_job("job", Job.of(job), "ann")
    first = jobs.run_job("job", {}, "ann", run_id="r1")
    jobs.put_job("job", Job.of(KINDS[job is KINDS[0]]), "ann")
    assert jobs.run_job("job", {}, "ann", run_id="r1") == first | {"answer": "SAME"}


@each_kind
def test_a_job_that_is_edited_while_it_is_started_runs_its_new_revision(
    api: ApiClient, job: dict[str, Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    put(api, "job", job)
    _while_built(monkeypatch, lambda: put(api, "job", {"task": {"content": "new"}}))
    start(api, "job")
    (task,) = api("GET", "/api/v1/tasks").json["tasks"]
    assert (task["content"], task["env"], task["job"]["revision"]) == ("new", {}, 2)


@each_kind
def test_a_job_that_is_deleted_while_it_is_started_does_not_run(
    api: ApiClient, job: dict[str, Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    put(api, "job", job)
    _while_built(monkeypatch, lambda: api("DELETE", "/api/v1/jobs/job"))
    assert api("POST", RUNS).json["detail"] == "there is no job 'job'"
    assert not api("GET", "/api/v1/tasks").json["tasks"]


def test_a_missing_secret_refuses_the_run_by_its_name(api: ApiClient) -> None:
    put(api, "job", {"task": {"content": "dump", "secrets": {"PGPASSWORD": "reports-db"}}})
    refused = api("POST", RUNS)
    assert refused.status == 422
    assert "reports-db" in refused.json["detail"]
    assert not _runs(api)


def test_the_copy_of_a_run_does_not_get_the_secrets_of_its_job(api: ApiClient, backend: ApiBackend) -> None:
    job = Job.of({"workflow": {"tasks": {"a": {"content": "dump", "secrets": {"PGPASSWORD": "reports-db"}}}}})
    put(api, "job", job.document())
    run = build_run(Revision("job", 1, job), RunRequest("r", "ann", 0))
    assert isinstance(run, Workflow)
    assert backend.store.put_workflow("r", run, "ann").answer.done
    refused = api("POST", "/api/v1/workflows/r/retry", {"all": True})
    assert (refused.code, "reports-db" in refused.json["detail"]) == ("INVALID_WORKFLOW", True)


def test_an_answer_can_wait_for_the_end_of_the_run(api: ApiClient, backend: ApiBackend) -> None:
    put(api, "job", KINDS[0])
    with ThreadPoolExecutor() as pool:
        answer = pool.submit(api, "POST", RUNS, {}, {"Prefer": "wait=60"})
        (run,) = until(lambda: _runs(api))
        backend.ends(backend.run(run["taskId"]), FAILURE)
        assert answer.result().json == {"taskId": run["taskId"], "status": "FAILED"}


def test_pages_of_runs_miss_none_if_runs_come_and_go(api: ApiClient, backend: ApiBackend) -> None:
    put(api, "job", KINDS[0])
    ids = [start(api, "job") for _ in range(5)]
    same_time = backend.redis.zscore("job:job:runs", f"task:{ids[2]}")
    backend.redis.zadd("job:job:runs", {f"task:{run}": same_time for run in ids[3:]})
    backend.redis.delete(backend.keys.task(ids[4]))
    first = api("GET", f"{RUNS}?limit=2").json
    assert [run["taskId"] for run in first["runs"]] == [ids[3]]
    start(api, "job")
    backend.redis.zrem("job:job:runs", f"task:{ids[3]}")
    second = api("GET", f"{RUNS}?limit=3&cursor={first['nextCursor']}").json
    assert ([run["taskId"] for run in second["runs"]], second["nextCursor"]) == (ids[2::-1], None)
    assert api("GET", f"{RUNS}?cursor=x").code == "BAD_QUERY"


def test_the_list_is_searched_and_counted_before_it_is_paged(api: ApiClient, backend: ApiBackend) -> None:
    for name in ("a", "b", "c", "d"):
        put(api, name, KINDS[0] | {"description": "Nightly SALES" if name != "a" else ""})
    for name, result in (("b", FAILURE), ("b", None), ("d", FAILURE)):
        backend.ends(backend.run(start(api, name)), result)
    start(api, "d")
    answer = api("GET", "/api/v1/jobs?search=sales+night&limit=2")
    page = api_models.JobPage.model_validate_json(answer.body)
    assert ([job.job_id for job in page.jobs], page.next_cursor, page.total, page.failing) == (["b", "c"], "c", 3, 1)
    (failing,) = api("GET", "/api/v1/jobs?failing=true").json["jobs"]
    assert [run["status"] for run in failing["runs"]] == ["PENDING", "FAILED"]
    for patterns, counts in ((["a", "b*"], (2, 0)), ([], (0, 0))):
        own = StoreJobs.on(backend.service).jobs(10, patterns=patterns)
        assert (own["total"], own["failing"]) == counts


@each_kind
def test_after_the_retention_only_the_last_result_is_left(
    api: ApiClient, backend: ApiBackend, job: dict[str, Any]
) -> None:
    put(api, "job", job)
    run_id = start(api, "job")
    backend.ends(backend.run(run_id if "task" in job else f"{run_id}.build"), FAILURE)
    backend.store.promote("leader")
    store = TaskStore(backend.redis, limits=Limits(retention=-5))
    until(lambda: store.purge("leader") == 0)
    assert not backend.redis.exists("job:job:runs")
    assert [(run["status"], run["deleted"]) for run in _runs(api)] == [("FAILED", True)]
    assert api("GET", "/api/v1/jobs").json["failing"] == 1


def test_changes_and_runs_are_audited_without_their_values(api: ApiClient, backend: ApiBackend) -> None:
    past_day = "2026-03-17"  # Each entry has today's date.
    for _ in range(2):
        put(api, "job", REPORT)
        task_id = api("POST", RUNS, {"params": {"day": past_day}, "requestId": "r"}).json["taskId"]
    api("DELETE", "/api/v1/jobs/job")
    entries, _ = backend.service.audit_page(AuditQuery(about="job"))
    assert [entry["verb"] for entry in entries] == ["job.delete", "job.run", "job.put"]
    assert task_id in str(entries[1])
    assert past_day not in str(entries)
