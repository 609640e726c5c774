"""Requests about many tasks, agents, counts, and the history of a task."""

from typing import Any

import pytest

from common.domain.result import Reason, failure
from common.store.base import Limits
from common.store.tasks import TaskStore
from tests.stage4.api.conftest import ApiBackend, ApiClient, MakeApi

API = "/api/v1"
TASKS = "/api/v1/tasks"


def test_an_invalid_task_in_a_batch_does_not_affect_the_others(api: ApiClient, backend: ApiBackend) -> None:
    taken = api.submit("echo hi", taskId="mine")
    answer = api(
        "POST",
        f"{TASKS}:batch",
        {
            "tasks": [
                {"content": "one"},
                {"content": "two", "timeout": "soon"},
                {"content": "echo hi", "taskId": taken},
                {"content": "echo ho", "taskId": taken},
                "no task",
                {"content": "three", "requestId": "r"},
                {"content": "three", "requestId": "r"},
            ]
        },
    )
    assert answer.status == 200
    results = answer.json["results"]
    assert [one["status"] for one in results] == [201, 422, 200, 409, 422, 201, 200]
    assert "timeout" in results[1]["problem"]["detail"]
    assert (results[3]["problem"]["code"], results[3]["taskId"]) == ("ID_TAKEN", taken)
    assert results[5]["taskId"] == results[6]["taskId"]
    assert len(backend.store.page().tasks) == 3


def test_a_batch_is_accepted_as_far_as_the_queue_has_room(make_api: MakeApi, backend: ApiBackend) -> None:
    backend.service._store = TaskStore(backend.redis, backend.keys, Limits(pending=2))
    results = make_api()("POST", f"{TASKS}:batch", {"tasks": [{"content": "x"}] * 3}).json["results"]
    assert [one["status"] for one in results] == [201, 201, 429]


@pytest.mark.parametrize(
    "body", [{"tasks": []}, {"tasks": [{"content": "x"}] * 1001}, {}, {"tasks": [], "more": 1}, {"tasks": "all"}, []]
)
def test_an_invalid_batch_is_refused_completely(api: ApiClient, body: Any) -> None:
    answer = api("POST", f"{TASKS}:batch", body)
    assert (answer.status, answer.code) == (422, "INVALID_BODY")


@pytest.mark.parametrize(
    ("item", "status"),
    [
        (b'{"content": "x", "timeout": ' + b"1" * 4000 + b"}", 422),
        (b'{"content": "x", "timeout": 1e999}', 422),
        (b'{"content": "x", "timeout": -0.0}', 422),
        (b'{"content": ' + b"[" * 150 + b"]" * 150 + b"}", 422),
        (b'{"content": "x", "content": "y"}', 422),
        (b'{"content": "x\\u0000"}', 422),
        (b"null", 422),
        (b"1e999", 422),
    ],
)
def test_unusual_json_in_a_batch_is_answered_separately(api: ApiClient, item: bytes, status: int) -> None:
    answer = api("POST", f"{TASKS}:batch", b'{"tasks": [' + item + b', {"content": "fine"}]}')
    assert [one["status"] for one in answer.json["results"]] == [status, 201]
    alone = api("POST", TASKS, item)
    assert alone.status == status


@pytest.mark.parametrize(
    "body",
    [
        b'{"tasks": ' + b"[" * 100_000,
        b'{"tasks": [' + b"1" * 5000,
        b'{"tasks": [{"content": "\xff"}]}',
        b"\x00",
        b"tasks",
    ],
)
def test_a_batch_that_is_not_json_is_refused(api: ApiClient, body: bytes) -> None:
    answer = api("POST", f"{TASKS}:batch", body)
    assert (answer.status, answer.code) == (400, "NOT_JSON")


def test_many_tasks_are_cancelled_and_retried_by_their_ids(api: ApiClient, backend: ApiBackend) -> None:
    waiting, running, failed = api.submit(), api.submit(), api.submit()
    backend.run(running)
    backend.ends(backend.run(failed), failure(Reason.EXIT_CODE, "it failed", exit_code=1))
    asked = {"taskIds": [waiting, running, failed, "nobody"]}
    for _ in range(2):
        results = api("POST", f"{TASKS}:cancel", asked).json["results"]
        assert [one["status"] for one in results] == [200, 202, 409, 404]
    assert results[2]["problem"]["code"] == "ALREADY_FINAL"
    results = api("POST", f"{TASKS}:retry", asked).json["results"]
    assert [one["status"] for one in results] == [200, 409, 200, 404]


def test_many_tasks_are_cancelled_by_a_filter_page_by_page(api: ApiClient) -> None:
    odd = [api.submit(name="odd") for _ in range(5)]
    even = api.submit(name="even")
    asked: dict[str, Any] = {"filter": {"name": "odd", "status": ["PENDING"]}, "limit": 2}
    done: list[str] = []
    while True:
        answer = api("POST", f"{TASKS}:cancel", asked).json
        done += [one["taskId"] for one in answer["results"]]
        if not answer["nextCursor"]:
            break
        asked["cursor"] = answer["nextCursor"]
    assert done == odd
    assert api("GET", f"{TASKS}/{even}").json["status"] == "PENDING"


@pytest.mark.parametrize(
    "body",
    [{}, {"filter": {}}, {"filter": {"name": ""}}, {"taskIds": ["a"], "filter": {"name": "x"}}, {"taskIds": []},
     {"taskIds": ["../x"]}, {"filter": {"status": ["waiting"]}}, {"filter": {"name": "x"}, "cursor": "nonsense"}],
)  # fmt: skip
def test_cancelling_all_tasks_needs_an_explicit_request(api: ApiClient, body: Any) -> None:
    api.submit()
    assert api("POST", f"{TASKS}:cancel", body).code == "INVALID_BODY"
    assert api("GET", f"{API}/counts").json["counts"]["PENDING"] == 1


def test_counts_show_the_number_of_tasks_in_each_status(api: ApiClient, backend: ApiBackend) -> None:
    backend.ends(backend.run(api.submit()))
    api.submit()
    counts = api("GET", f"{API}/counts").json["counts"]
    assert (counts["PENDING"], counts["SUCCESS"], counts["FAILED"], len(counts)) == (1, 1, 0, 7)


def test_agents_are_listed_drained_and_resumed(api: ApiClient, backend: ApiBackend) -> None:
    backend.agent("agent-1")
    assert api("GET", f"{API}/agents").json["agents"][0]["state"] == "live"
    for _ in range(2):
        answer = api("POST", f"{API}/agents/agent-1/drain")
        assert (answer.status, answer.json) == (200, {"agent": "agent-1", "drained": True})
    assert api("GET", f"{API}/agents").json["agents"][0]["state"] == "drained"
    assert api("POST", f"{API}/agents/agent-1/resume").json["drained"] is False
    assert api("POST", f"{API}/agents/agent-7/drain").code == "NOT_FOUND"
    assert api("POST", f"{API}/agents/agent-1/drain", b'{"for": "ever"}').code == "BODY_NOT_TAKEN"
    assert backend.store.cordoned_agents() == {}


def test_a_task_has_its_history_and_attempts(api: ApiClient, backend: ApiBackend) -> None:
    task_id = api.submit(retries=1, retryDelay=0)
    path = f"{TASKS}/{task_id}"
    assert "because" in api("GET", f"{path}/explain").json
    assert api("GET", f"{path}/attempts").json == {"taskId": task_id, "attempts": []}
    backend.ends(backend.run(task_id), failure(Reason.EXIT_CODE, "it failed", exit_code=1))
    backend.store.promote("agent-1")
    backend.run(task_id, "agent-2")
    first, second = api("GET", f"{path}/attempts").json["attempts"]
    assert (first["attempt"], first["agent"], first["ended"]["verb"]) == (1, "agent-1", "report")
    assert first["startedAt"] <= first["endedAt"]
    assert (second["attempt"], second["agent"], second["endedAt"], second["ended"]) == (2, "agent-2", None, None)
    assert api("GET", f"{path}/explain").json["chosen"] == "agent-2"
    verbs = [entry["verb"] for entry in api("GET", f"{path}/history").json["history"]]
    assert verbs == ["submit", "assign", "dispatched", "start", "report", "assign", "dispatched", "start"]
    for what in ("history", "attempts", "explain"):
        assert api("GET", f"{TASKS}/nobody/{what}").code == "NOT_FOUND"


def test_the_tasks_of_a_batch_are_read_as_they_were_typed(api: ApiClient) -> None:
    body = b' {"x-from": "ci", "tasks" : [ {"content": "a],", "env": {"V": 1.10}} , {"content": "b"}\n]}\n'
    first, second = (one["taskId"] for one in api("POST", f"{TASKS}:batch", body).json["results"])
    assert api("GET", f"{TASKS}/{first}").json["env"] == {"V": "1.10"}
    assert api("GET", f"{TASKS}/{second}").json["content"] == "b"


@pytest.mark.parametrize(
    ("action", "body"),
    [("batch", b'{"tasks": [{"content": "a"}], "tasks": [{}]}'), ("cancel", b'{"taskIds": ["a"], "taskIds": ["b"]}')],
)
def test_a_list_that_is_given_twice_is_refused(api: ApiClient, action: str, body: bytes) -> None:
    answer = api("POST", f"{TASKS}:{action}", body)
    assert answer.code == "INVALID_BODY"
    assert "occurs twice" in answer.json["detail"]
