"""New work and its entry in the audit log are stored in one step."""

import hashlib
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from common.clock import SystemClock
from common.domain.errors import NeedsProject, Unanswered
from common.domain.ids import IdGenerator
from common.domain.task import Submission
from common.features.audit.entry import AuditQuery
from common.features.audit.store import AuditOperations
from common.service.store_service import StoreService
from common.store import SCRIPT_BATCH_SIZE
from common.store.scripts import source
from common.store.tasks import TaskStore
from stage5_ops.automation.jobs.starting import JobStarter
from stage5_ops.system.submissions.operations import Sender, StoreSubmissions
from tests.stage4.api.conftest import ApiBackend, ApiClient
from tests.stage5.automation.jobs.conftest import DAY, RELEASE, REPORT, api, backend, make_api, put, start
from tests.stage5.projects import add_projects
from tests.support.lossy_proxy import lossy_proxy
from tests.support.servers import USUAL, RedisProcess

__all__ = ["api", "backend", "make_api"]

WORKFLOW = {"workflowId": "w", "tasks": {"a": {"content": "true"}}}


@pytest.fixture
def crashing(monkeypatch: pytest.MonkeyPatch) -> None:
    """Nothing that follows a change reaches the log, as if the task-manager were killed after each script."""
    monkeypatch.setattr(AuditOperations, "audit", lambda *_: None)


@pytest.fixture
def server(shared_servers: Callable[[str], RedisProcess]) -> Iterator[RedisProcess]:
    shared = shared_servers(USUAL)
    shared.empty()
    yield shared
    shared.empty()


def entries(store: TaskStore, verb: str, project: str = "") -> list[list[str]]:
    """Return the ids of each entry, oldest first."""
    found, _ = store.audit_page(AuditQuery(verb=verb), project=project)
    return [entry["ids"] for entry in reversed(found)]


def tasks(*task_ids: str, **fields: Any) -> list[Submission]:
    return [Submission.of(task_id=task_id, content="true", **fields) for task_id in task_ids]


def lose_answer(*_: object) -> None:
    raise Unanswered("the store was killed")


def sender(request_id: str) -> Sender:
    return Sender(request_id, "10.0.0.1", "", "", wants_document=False)


@pytest.mark.usefixtures("crashing")
def test_a_batch_has_one_entry_with_only_its_new_tasks(backend: ApiBackend) -> None:
    backend.service.submit_all(tasks("a"), "api/ann")
    backend.service.submit_all([*tasks("a", "b"), *tasks("c", needs=["unknown"]), *tasks("d")], "api/ann")
    backend.service.submit_all(tasks("a", "b"), "api/ann")
    assert entries(backend.store, "task.submit") == [["a"], ["b", "d"]]


@pytest.mark.usefixtures("crashing")
def test_each_task_of_a_group_has_its_own_entry_even_with_the_same_request_id(backend: ApiBackend) -> None:
    StoreSubmissions.on(backend.service).submit_group(tasks("a", "b", "a"), [sender("r")] * 3, "api/ann")
    assert entries(backend.store, "task.submit") == [["a"], ["b"]]


@pytest.mark.usefixtures("crashing")
def test_the_entry_of_a_batch_belongs_to_the_project_of_its_tasks(backend: ApiBackend) -> None:
    add_projects(backend.store, "shop")
    backend.service.submit_all(tasks("shop-a", "shop-c", project="shop"), "api/ann")
    backend.service.submit_all(tasks("b"), "api/ann")
    with pytest.raises(NeedsProject, match="one project"):
        backend.service.submit_all([*tasks("d"), *tasks("shop-e", project="shop")], "api/ann")
    found, _ = backend.store.audit_page(AuditQuery(verb="task.submit"))
    assert [(entry["project"], entry["ids"]) for entry in found] == [(None, ["b"]), ("shop", ["shop-a", "shop-c"])]
    assert entries(backend.store, "task.submit", "shop") == [["shop-a", "shop-c"]]


@pytest.mark.usefixtures("crashing")
def test_runs_of_jobs_have_their_entries_in_the_project_of_the_job(api: ApiClient, backend: ApiBackend) -> None:
    add_projects(backend.store, "shop")
    put(api, "shop-report", REPORT)
    put(api, "shop-release", RELEASE)
    put(api, "release", RELEASE)
    runs = [["shop-report", start(api, "shop-report", DAY)], ["shop-release", start(api, "shop-release")]]
    other = ["release", start(api, "release")]
    assert api("POST", "/api/v1/jobs/shop-report/runs", {"params": {"day": "no day"}}).status == 422
    assert entries(backend.store, "job.run") == [*runs, other]
    assert entries(backend.store, "job.run", "shop") == runs


@pytest.mark.usefixtures("crashing")
def test_a_workflow_and_its_copy_have_one_entry_each(api: ApiClient, backend: ApiBackend) -> None:
    assert [api("POST", "/api/v1/workflows", WORKFLOW).status for _ in range(2)] == [201, 200]
    backend.service.repeat_workflow("w", "api/ann")
    assert entries(backend.store, "workflow.submit") == [["w"], ["w-2"]]


@pytest.mark.usefixtures("crashing")
def test_a_name_in_any_language_reaches_the_log_unchanged(backend: ApiBackend) -> None:
    backend.service.submit_all(tasks("a"), 'api/张伟 "\\🙂')
    (entry,), _ = backend.store.audit_page(AuditQuery())
    assert entry["user"] == '张伟 "\\🙂'


def test_a_batch_that_needs_several_scripts_still_has_one_entry(backend: ApiBackend) -> None:
    task_ids = [f"t{number}" for number in range(SCRIPT_BATCH_SIZE + 1)]
    backend.service.submit_all(tasks(*task_ids), "api/ann")
    assert entries(backend.store, "task.submit") == [task_ids]


def test_a_broken_log_refuses_no_work_and_gets_the_entries_later(api: ApiClient, backend: ApiBackend) -> None:
    put(api, "release", RELEASE)
    backend.redis.set(backend.keys.audit, "no stream")
    run_id = start(api, "release")
    (outcome,) = StoreSubmissions.on(backend.service).submit_group(tasks("a"), [sender("r")], "api/ann")
    assert (outcome.submitted.answer, outcome.submitted.reason) == ("OK", "")

    backend.redis.delete(backend.keys.audit)
    backend.service.cancel(["a"], "api/ann")
    assert entries(backend.store, "job.run") == [["release", run_id]]
    assert entries(backend.store, "task") == [["a"], ["a"]]


@pytest.mark.parametrize(("count", "recorded"), [(1, 0), (SCRIPT_BATCH_SIZE + 1, 1)])
def test_after_a_lost_answer_only_a_large_batch_is_recorded_as_possibly_stored(
    backend: ApiBackend, monkeypatch: pytest.MonkeyPatch, count: int, recorded: int
) -> None:
    with monkeypatch.context() as outage:
        outage.setattr(TaskStore, "_call_in_batches", lose_answer)
        with pytest.raises(Unanswered):
            backend.service.submit_all(tasks(*(f"t{number}" for number in range(count))), "api/ann")
    backend.service.cancel(["unknown"], "api/ann")
    assert len(entries(backend.store, "task.submit")) == recorded


def test_a_run_that_fails_before_its_script_has_no_entry(
    api: ApiClient, backend: ApiBackend, monkeypatch: pytest.MonkeyPatch
) -> None:
    put(api, "release", RELEASE)
    with monkeypatch.context() as outage:
        outage.setattr(JobStarter, "start", lose_answer)
        assert api("POST", "/api/v1/jobs/release/runs", {}).code == "UNANSWERED"
    run_id = start(api, "release")
    assert entries(backend.store, "job.run") == [["release", run_id]]


def test_a_lost_answer_neither_loses_nor_doubles_the_entry(server: RedisProcess) -> None:
    with lossy_proxy(server) as proxy:
        store = TaskStore(proxy.client(repeats=0))
        service = StoreService(store, IdGenerator(SystemClock()))
        server.client().script_load(source("submit"))
        proxy.lose_the_answer_to(hashlib.sha1(source("submit").encode()).hexdigest().encode())
        with pytest.raises(Unanswered):
            service.submit_all(tasks("a"), "api/ann")
        assert entries(store, "task.submit") == [["a"]]

        service.submit_all(tasks("a"), "api/ann")
        assert entries(store, "task.submit") == [["a"]]
