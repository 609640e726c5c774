"""Jobs are written, listed and deleted; each change is a revision."""

from typing import Any

import pytest

from common.domain.errors import NeedsAdmin
from common.domain.status import Answer
from stage5_ops.automation.jobs import api_models
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.operations import StoreJobs
from stage5_ops.automation.jobs.store import KEPT_REVISIONS, JobStore, Writer
from tests.stage4.api.conftest import ApiBackend, ApiClient
from tests.stage5.automation.jobs.conftest import REPORT, put

PATH = "/api/v1/jobs/report"
CHANGED = REPORT | {"description": "Sales"}
SECRET: dict[str, Any] = {"task": {"content": "dump", "secretFiles": {"KEY": "db"}}}


@pytest.mark.long
def test_only_a_change_makes_a_new_revision(api: ApiClient) -> None:
    created = api("PUT", PATH, REPORT)
    assert (created.status, created.json["revision"], created.headers["Location"]) == (201, 1, PATH)
    same = REPORT | {"jobId": "report", "task": REPORT["task"] | {"timeout": "1h", "onAgentLost": "wait"}}
    assert api("PUT", PATH, same).json == created.json
    assert put(api, "report", CHANGED)["revision"] == 2
    # The order of the parameters is that of the form.
    assert put(api, "report", CHANGED | {"params": dict(reversed(REPORT["params"].items()))})["revision"] == 3
    revisions = api("GET", f"{PATH}/revisions").json["revisions"]
    assert [(one["revision"], one["updatedBy"]) for one in revisions] == [(3, "api-1"), (2, "api-1"), (1, "api-1")]
    assert api("GET", f"{PATH}?revision=1").json == created.json
    api_models.JobShown.model_validate_json(created.body)


@pytest.mark.long
def test_an_answer_can_be_sent_back_and_keeps_its_hidden_headers(api: ApiClient) -> None:
    notify = {"url": "https://example.org/hook", "headers": {"Authorization": "hunter2"}}
    job = {"task": {"content": "true", "notify": notify}, "schedule": {"every": "1d", "notify": notify}}
    put(api, "report", job)
    shown = api("GET", PATH)
    assert b"hunter2" not in shown.body
    assert api("PUT", PATH, shown.json).json["revision"] == 1


@pytest.mark.long
def test_old_revisions_are_dropped(api: ApiClient, backend: ApiBackend) -> None:
    for number in range(KEPT_REVISIONS + 2):
        StoreJobs.on(backend.service).put_job("report", Job.of({"task": {"content": f"echo {number}"}}), "ann")
    assert api("GET", f"{PATH}/revisions").json["revisions"][-1]["revision"] == 3
    assert "no longer keeps it; the newest is 52" in api("GET", f"{PATH}?revision=2").json["detail"]
    assert backend.redis.hlen("job:report:revisions") == 2 * KEPT_REVISIONS


@pytest.mark.long
def test_a_job_that_is_created_again_continues_its_numbers(api: ApiClient) -> None:
    put(api, "report", REPORT)
    assert api("DELETE", PATH).json == {"jobId": "report"}
    assert [api("GET", PATH + part).status for part in ("", "/revisions", "/schema", "/runs")] == [404] * 4
    assert api("PUT", f"{PATH}?revision=1", REPORT).code == "NOT_FOUND"
    again = api("PUT", PATH, REPORT)
    assert (again.status, again.json["revision"]) == (201, 2)


def test_a_change_of_a_revision_that_is_no_longer_current_is_refused(api: ApiClient) -> None:
    assert api("PUT", f"{PATH}?revision=0", REPORT).status == 201
    assert api("PUT", f"{PATH}?revision=0", CHANGED).code == "JOB_CHANGED"
    # The second time as after a lost answer.
    assert [api("PUT", f"{PATH}?revision=1", CHANGED).json["revision"] for _ in range(2)] == [2, 2]
    for refused in (api("PUT", f"{PATH}?revision=1", REPORT), api("DELETE", f"{PATH}?revision=1")):
        assert (refused.code, refused.json["revision"]) == ("JOB_CHANGED", 2)
    assert api("DELETE", f"{PATH}?revision=2").status == 200


@pytest.mark.parametrize("secret", [SECRET, {"workflow": {"tasks": {"a": {"content": "x", "secrets": {"A": "db"}}}}}])
def test_only_an_admin_changes_a_job_with_secrets(backend: ApiBackend, secret: dict[str, Any]) -> None:
    jobs, plain, guarded = StoreJobs.on(backend.service), Job.of(REPORT), Job.of(secret)
    jobs.put_job("dump", plain, "ann")
    with pytest.raises(NeedsAdmin, match="only an admin"):
        jobs.put_job("dump", guarded, "ann")
    assert jobs.put_job("dump", guarded, "root", admin=True).answer is Answer.OK
    assert jobs.put_job("dump", guarded, "ann").answer is Answer.SAME
    with pytest.raises(NeedsAdmin):
        jobs.put_job("dump", plain, "ann")
    with pytest.raises(NeedsAdmin):
        jobs.put_job("dump", guarded, "ann", source="git")
    with pytest.raises(NeedsAdmin):
        jobs.delete_job("dump", "ann")
    assert jobs.delete_job("dump", "root", admin=True) is Answer.OK


@pytest.mark.long
def test_the_source_is_kept_beside_the_revisions(api: ApiClient, backend: ApiBackend) -> None:
    put(api, "report", REPORT)
    taken = StoreJobs.on(backend.service).put_job("report", Job.of(REPORT), "ann", source="ops").document
    assert taken
    assert (taken["revision"], taken["source"]) == (1, "ops")
    assert put(api, "report", CHANGED)["source"] == "ops"
    assert api("PUT", PATH, CHANGED | {"source": "other"}).code == "INVALID_JOB"


@pytest.mark.long
def test_an_invalid_request_stores_nothing(api: ApiClient, backend: ApiBackend) -> None:
    assert api("PUT", PATH, b"{").code == "NOT_JSON"
    assert api("PUT", PATH, {"task": {}}).code == "INVALID_JOB"
    assert "'other' in the body" in api("PUT", PATH, REPORT | {"jobId": "other"}).json["detail"]
    assert api("PUT", "/api/v1/jobs/a:runs", REPORT).status == 404
    assert not backend.redis.keys("job*")


@pytest.mark.long
def test_jobs_are_refused_while_a_process_of_an_older_release_runs(api: ApiClient, backend: ApiBackend) -> None:
    backend.store.announce("task-manager old", [], 600)
    refused = api("PUT", PATH, REPORT)
    assert refused.code == "INVALID_JOB"
    assert "task-manager old" in refused.json["detail"]


@pytest.mark.long
def test_a_damaged_job_is_listed_and_can_be_deleted(api: ApiClient, backend: ApiBackend) -> None:
    put(api, "report", REPORT)
    backend.redis.hset("job:report", mapping={"spec": "{", "summary": "["})
    assert api("GET", "/api/v1/jobs").json["total"] == 1
    assert "can't be read back" in api("POST", f"{PATH}/runs").json["detail"]
    assert api("DELETE", PATH).status == 200
    assert api("PUT", PATH, REPORT).json["description"] == REPORT["description"]


def test_the_store_also_keeps_a_job_with_secrets_for_admins(backend: ApiBackend) -> None:
    jobs = JobStore(backend.store)
    with pytest.raises(NeedsAdmin):
        jobs.put("dump", Job.of(SECRET), Writer("ann"))
    jobs.put("dump", Job.of(SECRET), Writer("root", admin=True))
    with pytest.raises(NeedsAdmin):
        jobs.put("dump", Job.of(REPORT), Writer("ann"))
    with pytest.raises(NeedsAdmin):
        jobs.delete("dump", Writer("ann"))
