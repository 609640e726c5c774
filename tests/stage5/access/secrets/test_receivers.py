"""A receiver in a secret, and hidden URLs, with a real server and a joined agent."""

import json
from collections.abc import Iterator
from typing import Any

import pytest
import urllib3

from common.features.notifications.receivers import check_notify
from dts_tools.lab.until import until
from stage5_ops.automation.notifications.delivery.secret_receivers import parse_receiver
from stage5_ops.automation.notifications.delivery.signing import parse_secrets, signature_headers
from tests.stage5.agents.joined.servers import Site
from tests.stage5.automation.notifications.receiver import WebhookReceiver, receiving
from tests.stage5.console.login import log_in
from tests.support.live_files import files_with
from tests.support.web import http_request

KEY = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
FAILS = {"content": "exit 3"}


@pytest.mark.parametrize(
    "value",
    [
        "T0ken",
        "postgres://me:T0ken@db/sales",
        "secret:T0ken",
        "mailto:T0ken@example.com,b@example.com",
        "https://example.com/hook\nT0ken",
        "https://example.com/hook\nwhsec_T0ken",
        "https://example.com/hook\nT0ken: a\nT0ken: b",
    ],
)
def test_a_value_that_is_not_a_receiver_is_refused_without_showing_it(value: str) -> None:
    with pytest.raises(ValueError, match="line") as refusal:
        parse_receiver(value)

    assert "T0ken" not in str(refusal.value)


def test_a_secret_receiver_has_a_name_and_no_headers_beside_it() -> None:
    with pytest.raises(ValueError, match="the name of a secret"):
        check_notify("secret://ops/chat")
    with pytest.raises(ValueError, match="put them into the secret"):
        check_notify({"url": "secret:ops", "headers": {"X-Forwarded-Host": "other"}})


@pytest.fixture
def receiver() -> Iterator[WebhookReceiver]:
    with receiving() as started:
        yield started


def call(site: Site, method: str, path: str, body: Any = None) -> Any:
    answer = site.request(method, f"/api/v1/{path}", body)
    assert answer.status < 300, answer.data
    return answer.json()


def console_pages(site: Site, token: str, *paths: str) -> list[str]:
    """Log in to the console, and return these pages."""
    session = {"Cookie": log_in(site.url.removeprefix("http://"), token)}
    return [http_request("GET", site.url + path, headers=session).data.decode() for path in paths]


def tried(site: Site, about: str) -> dict[str, Any]:
    def find() -> dict[str, Any]:
        listed = call(site, "GET", "notifications")["notifications"]
        return next((one for one in listed if one["about"] == about and one["triedAt"]), {})

    return until(find, within=60, what=f"a notification about {about}")


@pytest.mark.long
def test_a_secret_gives_the_url_the_headers_and_the_key_and_is_stored_nowhere(
    site: Site, receiver: WebhookReceiver
) -> None:
    value = f"{receiver.url}&key=Ur1T0ken\nAuthorization: Bearer He4derT0ken\n{KEY}\n"
    call(site, "PUT", "secrets/hook", {"value": value, "anyTask": True})
    receiver.status, receiver.answer = 200, b"thanks for Ur1T0ken and He4derT0ken"

    call(site, "POST", "tasks", {"taskId": "backup", **FAILS, "notify": "secret:hook"})
    sent = tried(site, "backup")
    tested = site.dts("notify", "test", "secret:hook")

    assert (sent["state"], sent["to"]) == ("sent", "secret:hook")
    assert "thanks for *** and ***" in tested.stdout + tested.stderr
    headers, body = receiver.got[0]
    signed = signature_headers(parse_secrets(KEY), headers["webhook-id"], int(headers["webhook-timestamp"]), body)
    assert {**signed, "authorization": "Bearer He4derT0ken"}.items() <= headers.items()
    assert receiver.paths[0].endswith("key=Ur1T0ken")
    assert files_with("secret:hook", site.home)
    assert files_with("T0ken", site.home) == []


@pytest.mark.long
def test_a_secret_for_some_jobs_notifies_only_of_their_runs(site: Site, receiver: WebhookReceiver) -> None:
    call(site, "PUT", "secrets/sales", {"value": receiver.url, "jobs": ["digest*"]})
    notify = {"notify": "secret:sales"}
    call(site, "PUT", "jobs/digest", {"task": FAILS | notify})
    call(site, "PUT", "jobs/digests", {"workflow": {"tasks": {"a": FAILS}, **notify}})

    task = call(site, "POST", "jobs/digest/runs", {})["taskId"]
    workflow = call(site, "POST", "jobs/digests/runs", {})["workflowId"]
    refusals = [
        site.request("POST", "/api/v1/tasks", FAILS | notify | {"name": "digest"}),
        site.request("POST", "/api/v1/workflows", {"tasks": {"a": FAILS}, **notify}),
        site.request("PUT", "/api/v1/schedules/s", {"every": "1d", "task": FAILS, **notify}),
    ]

    assert [tried(site, run)["state"] for run in (task, workflow)] == ["sent", "sent"]
    assert [(one.status, b"not for tasks outside of jobs" in one.data) for one in refusals] == [(422, True)] * 3


@pytest.mark.long
def test_a_secret_is_checked_again_when_it_is_sent(site: Site, receiver: WebhookReceiver) -> None:
    call(site, "PUT", "secrets/later", {"value": receiver.url, "anyTask": True})
    go = site.home / "go"
    waits = f"until test -e {go}; do sleep 0.05; done; exit 3"
    call(site, "POST", "tasks", {"taskId": "slow", "content": waits, "notify": "secret:later"})
    call(site, "PUT", "secrets/later", {"value": receiver.url, "anyTask": False, "jobs": ["slow"]})
    go.touch()

    refused = tried(site, "slow")

    assert (refused["state"], receiver.got) == ("waiting", [])
    assert "the secret later is not for tasks outside of jobs" in refused["error"]


@pytest.mark.long
def test_no_answer_to_a_viewer_has_a_url_and_operators_can_store_what_they_read(
    site: Site, receiver: WebhookReceiver
) -> None:
    task = {**FAILS, "notify": f"{receiver.url}&key=Ch4tKey"}
    flow = {"tasks": {"a": task}, "notify": task["notify"]}
    call(site, "POST", "tasks", {"taskId": "t", **task})
    call(site, "POST", "workflows", {"workflowId": "w", **flow})
    call(site, "PUT", "schedules/nightly", {"every": "1d", "workflow": flow, "notify": task["notify"]})
    call(site, "PUT", "jobs/j", {"workflow": flow})
    tried(site, "t")
    viewer, operator = (call(site, "POST", "tokens", {"name": one, "role": one}) for one in ("viewer", "operator"))

    def ask(token: dict[str, str], path: str, body: Any = None, **headers: str) -> urllib3.BaseHTTPResponse:
        with urllib3.PoolManager(ca_certs=site.ca, retries=False, timeout=30) as pool:
            headers["Authorization"] = f"Bearer {token['token']}"
            return pool.request("PUT" if body else "GET", f"{site.url}/api/v1/{path}", json=body, headers=headers)

    single = ("tasks/t", "schedules/nightly", "jobs/j")
    lists = ("tasks", "workflows", "schedules", "jobs", "jobs/j/revisions", "notifications", "tasks/t/history")
    for path in (*single, "workflows/w", *lists):
        answer = ask(viewer, path)
        assert (answer.status, b"Ch4tKey" in answer.data) == (200, False), path
    for path in single:
        assert f"127.0.0.1:{receiver.port}/***".encode() in ask(viewer, path).data, path
        assert b"Ch4tKey" in ask(operator, path).data, path
    assert ask(viewer, "tasks/t", **{"If-None-Match": ask(viewer, "tasks/t").headers["ETag"]}).status == 304
    assert "Ch4tKey" not in json.dumps(call(site, "GET", "audit"))

    pages = console_pages(site, viewer["token"], "/tasks/t", "/workflows/w", "/schedules/nightly", "/jobs/j/definition")
    assert "Ch4tKey" not in "".join(pages)
    assert f"{receiver.port}/***" in pages[0]

    for path, change in (("schedules/nightly", {"every": "2d"}), ("jobs/j", {"description": "changed"})):
        refused, stored = (
            ask(operator, path, change | {"workflow": ask(reader, path).json()["workflow"]})
            for reader in (viewer, operator)
        )
        assert (refused.status, b"as viewers see it" in refused.data) == (422, True), refused.data
        assert (stored.status, stored.data.count(b"Ch4tKey")) == (200, 2), stored.data
