"""Submitting, reading, cancelling and retrying tasks, and lists."""

from typing import Any

import pytest

from common.domain.result import Reason, failure
from common.store.base import Limits
from common.store.leases import Leases
from common.store.tasks import TaskStore
from tests.stage4.api.conftest import ApiBackend, ApiClient, MakeApi

ULID = r"^[0-9A-HJKMNP-TV-Z]{26}$"
TASKS = "/api/v1/tasks"


def test_a_submitted_task_is_pending_and_has_a_new_id(api: ApiClient, backend: ApiBackend) -> None:
    answer = api("POST", TASKS, {"name": "hello", "type": "SHELL", "content": "echo hi", "timeout": 5, "retries": 2})
    assert answer.status == 201
    task_id = answer.json["taskId"]
    assert answer.json == {"taskId": task_id, "status": "PENDING"}
    assert answer.headers["Location"] == f"{TASKS}/{task_id}"
    task = backend.store.get(task_id)
    assert task
    assert (task.spec.name, task.spec.content, task.spec.timeout, task.spec.retries) == ("hello", "echo hi", 5, 2)
    assert backend.store.history(task_id)[0]["by"] == "api-1"


def test_a_task_begins_with_its_id_and_outcome(api: ApiClient) -> None:
    task = api("GET", f"{TASKS}/{api.submit()}").json
    assert list(task)[:5] == ["taskId", "status", "result", "error", "logs"]
    (listed,) = api("GET", TASKS).json["tasks"]
    assert list(listed) == [name for name in task if name != "logs"]


def test_a_repeated_request_returns_the_same_task(api: ApiClient) -> None:
    body = {"content": "echo hi", "requestId": "order 17"}
    first, second = api("POST", TASKS, body), api("POST", TASKS, body)
    assert (first.status, second.status) == (201, 200)
    assert first.json == second.json
    assert second.headers["Location"] == first.headers["Location"]
    named = {"content": "echo hi", "taskId": "nightly-1"}
    assert [api("POST", TASKS, named).status for _ in range(2)] == [201, 200]


@pytest.mark.parametrize("by", ["requestId", "taskId"])
def test_an_id_of_another_task_is_a_conflict_that_names_it(api: ApiClient, by: str) -> None:
    task_id = api("POST", TASKS, {"content": "echo hi", by: "one"}).json["taskId"]
    answer = api("POST", TASKS, {"content": "echo ho", by: "one"})
    assert (answer.status, answer.code, answer.json["taskId"]) == (409, "ID_TAKEN", task_id)


def test_if_the_queue_is_full_the_client_is_told_when_to_retry(make_api: MakeApi, backend: ApiBackend) -> None:
    backend.service._store = TaskStore(backend.redis, backend.keys, Limits(pending=1))
    api = make_api()
    api.submit()
    answer = api("POST", TASKS, {"content": "true"})
    assert (answer.status, answer.code) == (429, "QUEUE_FULL")
    assert int(answer.headers["Retry-After"]) > 0


BAD: list[tuple[Any, int, str, str]] = [
    ({}, 422, "INVALID_TASK", "content"),
    ({"content": " "}, 422, "INVALID_TASK", "empty"),
    ({"content": "x", "retires": 3}, 422, "INVALID_TASK", "did you mean 'retries'?"),
    ({"content": "x", "timeout": "soon"}, 422, "INVALID_TASK", "timeout"),
    ({"content": "x", "retries": True}, 422, "INVALID_TASK", "retries"),
    ({"content": "x", "taskId": "../etc/passwd"}, 422, "INVALID_TASK", "taskId"),
    ([], 422, "INVALID_TASK", "object"),
    (b"", 400, "NOT_JSON", "JSON"),
    (b"{", 400, "NOT_JSON", "JSON"),
    (b'{"content": "\xff"}', 400, "NOT_JSON", "UTF-8"),
    (b'{"content": ' + b"[" * 100_000, 400, "NOT_JSON", "more than 200 levels"),
    (b'{"content": "x", "timeout": NaN}', 422, "INVALID_TASK", "timeout"),
]


@pytest.mark.parametrize(("body", "status", "code", "message"), BAD)
def test_an_invalid_task_is_refused_with_the_reason(
    api: ApiClient, body: Any, status: int, code: str, message: str
) -> None:
    answer = api("POST", TASKS, body)
    assert (answer.status, answer.code) == (status, code)
    assert message in answer.json["detail"]


def test_a_task_has_its_result_and_links_to_its_output(api: ApiClient, backend: ApiBackend) -> None:
    task_id = api.submit("echo hi")
    held = backend.run(task_id)
    backend.prints(held, "hällo\nworld\n")
    task = api("GET", f"{TASKS}/{task_id}").json
    assert (task["status"], task["agent"], task["attempt"], task["result"]) == ("RUNNING", "agent-1", 1, None)
    assert task["logs"] == {
        "href": f"{TASKS}/{task_id}/log",
        "stream": f"{TASKS}/{task_id}/log/stream",
        "attempt": 1,
        "text": None,
        "offset": None,
        "nextOffset": None,
    }
    tail = api("GET", f"{TASKS}/{task_id}?logs=6").json["logs"]
    assert (tail["text"], tail["offset"], tail["nextOffset"]) == ("world\n", 7, 13)
    backend.ends(held, failure(Reason.EXIT_CODE, "it failed", exit_code=3))
    task = api("GET", f"{TASKS}/{task_id}").json
    assert (task["status"], task["exitCode"], task["reason"], task["error"]) == ("FAILED", 3, "EXIT_CODE", "it failed")


@pytest.mark.parametrize("task_id", ["nobody", "01JC5W3N8Q0000000000000000", "a" * 200, "x y", "ä", "$(id)", "'; --"])
def test_an_unknown_task_is_not_found(api: ApiClient, task_id: str) -> None:
    for method, path in (("GET", ""), ("DELETE", ""), ("POST", "/retry")):
        answer = api(method, f"{TASKS}/{task_id}{path}")
        assert (answer.status, answer.code) == (404, "NOT_FOUND")


def test_a_waiting_task_is_cancelled_at_once_and_a_running_one_by_its_agent(
    api: ApiClient, backend: ApiBackend
) -> None:
    waiting, running, ended = api.submit(), api.submit(), api.submit()
    backend.run(running)
    backend.ends(backend.run(ended))
    for _ in range(2):
        answer = api("DELETE", f"{TASKS}/{waiting}")
        assert (answer.status, answer.json["status"], answer.json["cancelRequested"]) == (200, "CANCELLED", False)
        answer = api("DELETE", f"{TASKS}/{running}")
        assert (answer.status, answer.json["status"], answer.json["cancelRequested"]) == (202, "RUNNING", True)
    answer = api("DELETE", f"{TASKS}/{ended}")
    assert (answer.status, answer.code) == (409, "ALREADY_FINAL")


def test_a_failed_task_can_be_retried(api: ApiClient, backend: ApiBackend) -> None:
    task_id, good = api.submit(), api.submit()
    held = backend.run(task_id)
    answer = api("POST", f"{TASKS}/{task_id}/retry")
    assert (answer.status, answer.code) == (409, "NOT_FINAL")
    backend.ends(held, failure(Reason.EXIT_CODE, "it failed", exit_code=3))
    for _ in range(2):
        answer = api("POST", f"{TASKS}/{task_id}/retry")
        assert (answer.status, answer.json) == (200, {"taskId": task_id, "status": "PENDING"})
    backend.ends(backend.run(good))
    assert api("POST", f"{TASKS}/{good}/retry").code == "SUCCEEDED"


def test_lists_have_filters_and_cursors(api: ApiClient, backend: ApiBackend) -> None:
    tasks = [
        api.submit(name=f"{'odd' if number % 2 else 'even'}-{number}", tags={"team": "blue" if number < 2 else "red"})
        for number in range(7)
    ]
    backend.run(tasks[0])

    def listed(asked: str) -> list[str]:
        return [task["taskId"] for task in api("GET", f"{TASKS}?{asked}").json["tasks"]]

    assert listed("") == tasks[::-1]
    assert listed("order=oldest") == tasks
    assert listed("name=odd-") == tasks[5::-2]
    assert listed("status=RUNNING") == [tasks[0]]
    assert sorted(listed("status=RUNNING&status=PENDING&limit=1000")) == tasks
    assert listed("agent=agent-1&type=SHELL") == [tasks[0]]
    assert listed("tag=team:blue") == tasks[1::-1]
    assert listed("tag=team:green") == []
    seen: list[str] = []
    cursor = ""
    while True:
        page = api("GET", f"{TASKS}?limit=3&cursor={cursor}").json
        seen += [task["taskId"] for task in page["tasks"]]
        if not (cursor := page["nextCursor"] or ""):
            break
    assert seen == tasks[::-1]


@pytest.mark.parametrize(
    ("asked", "message"),
    [
        ("statsu=PENDING", "did you mean 'status'?"),
        ("status=waiting", "status"),
        ("limit=0", "limit"),
        ("limit=1001", "limit"),
        ("limit=1_0", "in digits"),
        ("limit=", "in digits"),
        ("limit=1&limit=2", "more than once"),
        ("order=random", "order"),
        ("tag=blue", "tag"),
        ("cursor=nonsense", "cursor"),
    ],
)
def test_an_invalid_query_is_refused(api: ApiClient, asked: str, message: str) -> None:
    answer = api("GET", f"{TASKS}?{asked}")
    assert (answer.status, answer.code) == (400, "BAD_QUERY")
    assert message in answer.json["detail"]


@pytest.mark.parametrize(
    ("asked", "why"),
    [
        ({"type": "SQL"}, "can't be placed: no agent runs tasks of type SQL; there are PYTHON, SHELL"),
        ({"labels": {"gpu": "yes"}}, "can't be placed: no agent has the labels gpu=yes"),
        ({"labels": {"zone": "a"}}, None),
        ({"type": "PYTHON"}, None),
    ],
)
def test_a_task_without_a_matching_agent_is_stored_with_a_warning(
    api: ApiClient, backend: ApiBackend, asked: dict[str, Any], why: str | None
) -> None:
    fields = {"slots": 4, "types": "SHELL,PYTHON", "labels": '{"zone": "a"}'}
    assert Leases(backend.redis, backend.keys).take("agent-1", "b", 600, fields)
    backend.store.defer([], "scheduler-1", 1)
    answer = api("POST", TASKS, {"content": "x", **asked})
    assert (answer.status, answer.json.get("warning")) == (201, why)
    (one,) = api("POST", f"{TASKS}:batch", {"tasks": [{"content": "x", **asked}]}).json["results"]
    assert (one["status"], one.get("warning")) == (201, why)


def test_a_misspelt_strategy_is_stored_with_a_warning(api: ApiClient) -> None:
    task = {"content": "true", "strategy": "roundrobin"}
    assert "did you mean round-robin?" in api("POST", TASKS, task).json["warning"]
    assert "did you mean round-robin?" in api("POST", f"{TASKS}:batch", {"tasks": [task]}).json["results"][0]["warning"]


def test_a_guessed_field_is_refused_with_the_right_name(api: ApiClient) -> None:
    detail = api("POST", TASKS, {"content": "true", "retryCount": 1, "taskName": "a"}).json["detail"]
    assert "did you mean 'retries'?" in detail
    assert "did you mean 'name'?" in detail
