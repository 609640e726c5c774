"""A request that changes something refuses an empty text as a condition, because an unset variable gives one."""

from typing import Any

import pytest

from common.features.upgrades.versions import FEATURES, STAGE_5_FEATURES
from dts_client import Client
from dts_client.errors import Rejected
from tests.stage4.api.conftest import ApiBackend, ApiClient
from tests.stage4.api.test_conventions import DEFINITIONS, V1, statuses

# Released versions of dts_client send these for an argument that was not given.
SENT_BY_OLD_CLIENTS = [
    ("tasks/t/approve", {"askedAt": ""}),
    ("tasks/t/reject", {"askedAt": ""}),
    ("pauses/resume", {"jobs": ["j"], "pauseId": ""}),
    ("agents/a/accept", {"project": ""}),
    ("agents/a/unshare", {"project": ""}),
]


@pytest.fixture(autouse=True)
def _scheduler(backend: ApiBackend) -> None:
    backend.store.announce("scheduler s1", [*STAGE_5_FEATURES, *FEATURES], 10**8)


@pytest.mark.parametrize(
    "empty",
    [{"agent": [""]}, {"agent": ""}, {"agent": ["a", ""]}, {"name": ""}, {"type": [""]}, {"tags": {"": "a"}}],
    ids=str,
)
def test_an_empty_filter_cancels_and_retries_nothing(api: ApiClient, empty: dict[str, Any]) -> None:
    api("DELETE", f"{V1}/tasks/{api.submit()}")
    api.submit()
    for verb in ("cancel", "retry"):
        refused = api("POST", f"{V1}/tasks:{verb}", {"filter": {"status": ["PENDING", "CANCELLED"]} | empty})
        assert refused.code == "INVALID_BODY"
        assert refused.json["detail"].startswith(f"filter.{next(iter(empty))}")
    assert sorted(statuses(api)) == ["CANCELLED", "PENDING"]


def test_null_and_empty_collections_mean_not_given(api: ApiClient) -> None:
    api.submit()
    chosen = {"status": ["PENDING"], "name": None, "agent": [], "type": None, "tags": {}}
    api("POST", f"{V1}/tasks:cancel", {"filter": chosen, "cursor": ""})
    assert statuses(api) == ["CANCELLED"]


def test_an_empty_value_of_a_tag_selects_only_that_value(api: ApiClient) -> None:
    flagged = api.submit(tags={"team": ""})
    api.submit(tags={"team": "a"})
    api.submit()
    results = api("POST", f"{V1}/tasks:cancel", {"filter": {"tags": {"team": ""}}}).json["results"]
    assert [result["taskId"] for result in results] == [flagged]


@pytest.mark.parametrize("name", DEFINITIONS)
def test_an_empty_condition_changes_no_definition(api: ApiClient, name: str) -> None:
    path = f"{V1}/{name}"
    first, second, _ = DEFINITIONS[name]
    revision = api("PUT", path, first).json["revision"]
    assert api("PUT", path, second, {"If-Match": ""}).code == "BAD_HEADER"
    assert api("PUT", path, second, {"If-None-Match": ""}).code == "BAD_HEADER"
    assert api("PUT", f"{path}?revision=", second).code == "BAD_QUERY"
    assert api("DELETE", path, headers={"If-Match": " "}).code == "BAD_HEADER"
    assert api("GET", path, headers={"If-Match": "", "If-None-Match": ""}).json["revision"] == revision


def test_an_empty_etag_or_project_cancels_nothing(api: ApiClient) -> None:
    assert api("DELETE", f"{V1}/tasks/{api.submit()}", headers={"If-Match": ""}).code == "BAD_HEADER"
    assert api("POST", f"{V1}/tasks:cancel?project=", {"filter": {"status": ["PENDING"]}}).code == "BAD_QUERY"
    assert [task["status"] for task in api("GET", f"{V1}/tasks?project=&name=").json["tasks"]] == ["PENDING"]


def test_the_other_selections_refuse_an_empty_text(api: ApiClient) -> None:
    for path, body in [
        *SENT_BY_OLD_CLIENTS,
        ("apply", {"source": "ops", "files": [], "planId": ""}),
        ("open-work/close", {"jobId": "j", "workIds": [""], "note": "done"}),
        ("repairs/plan", {"jobs": [""]}),
        ("secret-key:rotate", {"key": ""}),
        ("agents/a/lost?spare=", None),
    ]:
        refused = api("POST", f"{V1}/{path}", body)
        assert "is empty" in refused.json.get("detail", ""), path


def test_released_clients_keep_working(api: ApiClient) -> None:
    for path, body in SENT_BY_OLD_CLIENTS:
        answer = api("POST", f"{V1}/{path}", body, {"User-Agent": "dts-client"})
        assert "is empty" not in answer.json.get("detail", ""), path


def test_the_client_refuses_an_empty_condition_itself(api: ApiClient) -> None:
    task_id = api.submit()
    with Client(f"http://127.0.0.1:{api.server.port}") as client:
        for decide in (client.approve, client.reject):
            with pytest.raises(Rejected, match="asked_at is empty"):
                decide(task_id, asked_at="")
        with pytest.raises(Rejected, match="project is empty"):
            client.unshare_agent("a", "")
