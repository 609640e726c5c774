"""Notifications by REST: list them, look at one, test a receiver."""

from tests.stage4.api.conftest import ApiClient

PATH = "/api/v1/notifications"


def test_a_test_is_accepted_and_listed(api: ApiClient) -> None:
    accepted = api("POST", f"{PATH}:test", {"url": "https://example.com/secret"})
    assert (accepted.status, accepted.json["state"], accepted.json["to"]) == (202, "waiting", "https://example.com/…")
    assert api("GET", accepted.headers["Location"]).json == accepted.json
    api("POST", f"{PATH}:test")
    first = api("GET", f"{PATH}?limit=1").json
    second = api("GET", f"{PATH}?limit=1&cursor={first['nextCursor']}").json
    assert {one["to"] for page in (first, second) for one in page["notifications"]} == {
        "https://example.com/…",
        "DTS_NOTIFY_URL",
    }
    assert second["nextCursor"] is None


def test_what_is_wrong_is_refused(api: ApiClient) -> None:
    refused = api("POST", f"{PATH}:test", {"url": "gopher://x"})
    assert (refused.status, refused.code) == (422, "INVALID_BODY")
    assert api("GET", f"{PATH}/none").status == 404
    task = api("POST", "/api/v1/tasks", {"content": "true", "notify": {"url": "https://example.com/", "after": 0}})
    assert (task.status, task.code) == (422, "INVALID_TASK")
    assert "notify: after" in task.json["detail"]


def test_a_task_shows_whom_it_notifies(api: ApiClient) -> None:
    notify = {"url": "https://example.com/hook", "on": ["succeeded"]}
    created = api("POST", "/api/v1/tasks", {"taskId": "t1", "content": "true", "notify": notify})
    assert created.status == 201
    assert api("GET", "/api/v1/tasks/t1").json["notify"] == notify
