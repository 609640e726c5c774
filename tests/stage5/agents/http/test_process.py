"""A call is a process with the task's user, sandbox, secrets and limits."""

import json
import os
import threading
from collections.abc import Iterator
from pathlib import Path

import psutil
import pytest

from common.domain.result import Reason
from common.domain.status import Status
from dts_tools.lab.until import until
from stage5_ops.console.catalogue import load_catalogue
from stage5_ops.console.task_summary import reason, task_error_line
from tests.stage5.agents.http.application import Application, Received, head, whole
from tests.stage5.agents.http.conftest import Caller
from tests.stage5.agents.joined.servers import Site
from tests.stage5.agents.sandbox.conftest import SandboxAgent

pytestmark = pytest.mark.long


def test_a_large_answer_is_printed_as_it_arrives_in_little_memory(call: Caller, app: Application) -> None:
    seen = threading.Event()
    sent = threading.Event()
    over = threading.Event()

    def stream(_: Received) -> Iterator[bytes]:
        yield head() + b"begun"
        seen.wait(60)
        yield from [b"x" * 1_000_000] * 200
        sent.set()
        over.wait(60)

    app.respond = stream
    attempt = call({"url": app.url})
    attempt.printed("begun")
    seen.set()
    until(sent.is_set, 60)
    (process,) = (
        child
        for child in psutil.Process().children()
        if child.status() != psutil.STATUS_ZOMBIE and "call.pyz" in str(child.cmdline())
    )
    assert process.memory_info().rss < 60_000_000
    assert process.uids().real == (os.geteuid() or 65534)
    attempt.cancel()
    result = attempt.result()
    over.set()
    assert result.reason is Reason.CANCELLED
    assert "still be doing it" in result.error


def test_secrets_are_in_no_output_or_error(call: Caller, app: Application) -> None:
    app.respond = lambda request: [whole(json.dumps({"line": request.line}).encode())]
    attempt = call({"url": app.url + "?key=$SECRET", "expect": {"json": {"line": ""}}}, "correct/horse 马")
    error = attempt.result().error
    assert '"GET /?key=***"' in error
    assert attempt.log.splitlines() == ['{"line": "GET /?key=***"}', error]
    app.answers()
    assert call({"url": "$SECRET"}, f"{app.url}/hook").result().error.startswith("no whole answer from the URL's host:")


def test_a_proxy_gets_the_call(call: Caller, app: Application) -> None:
    proxy = app.url.replace("//", "//ann:horse@")
    env = {"HTTP_PROXY": proxy, "HTTPS_PROXY": proxy}
    assert call({"url": "http://app.invalid/a"}, env=env).result().status is Status.SUCCESS
    app.answers(whole(status=407))
    error = call({"url": "https://app.invalid/a"}, env=env).result().error
    assert "407" in error
    assert "horse" not in error
    assert [request.line.split()[1] for request in app.received] == ["http://app.invalid/a", "app.invalid:443"]
    assert all("Proxy-Authorization" in request.headers for request in app.received)


@pytest.mark.needs("root", "bwrap")
def test_a_call_in_a_sandbox_sends_a_large_parameter(tmp_path: Path, app: Application) -> None:
    app.respond = lambda request: [whole(request.body)]
    large = "x\r\n" * 40_000
    with SandboxAgent(tmp_path) as agent:
        http = {"url": app.url, "json": ["$PARAM_TEXT"]}
        result = Caller(agent)(http, kwargs={"text": large}, returns="json", sandbox=True, user="daemon").result()
    assert result.returned == [large], result.error


def test_a_job_calls_in_shards_on_a_joined_agent(site: Site, app: Application) -> None:
    def echo(request: Received) -> list[bytes]:
        if "busy" in request.line and request.headers["Dts-Attempt"] == "1":
            return [whole(b"", "Retry-After: 1", status=503)]
        return [whole(request.body)]

    app.respond = echo
    first = {"url": app.url + "/busy", "json": {"from": "shops"}}
    got = {"got": {"task": "first"}}
    tasks = {
        "first": {"http": first, "returns": "json", "retries": 1, "retryDelay": 0},
        "next": {"http": {"url": app.url, "json": {"from": "got"}}, "params": got, "shards": 2},
        "list": {"http": {"url": app.url + "?got=$PARAM_GOT"}, "params": got, "allowFailure": True},
    }
    with site.client() as client:
        client.put_job("calls", params={"shops": {"type": "list"}}, workflow={"tasks": tasks})
        run_id = client.run_job("calls", {"shops": ["a", "$HOME"]}).run_id
        client.wait_for_workflow(run_id, 120)
    ended = site.request("GET", f"/api/v1/tasks/{run_id}.first").json()
    assert (ended["status"], ended["attempt"]) == ("SUCCESS", 2)
    refused = site.request("GET", f"/api/v1/tasks/{run_id}.list").json()
    assert task_error_line(refused).startswith("http.url: $PARAM_GOT is a list")
    assert reason(refused, load_catalogue("en")) == "no expected answer"
    assert [request.body for request in app.received] == [b'["a","$HOME"]'] * 4
    assert [request.headers["Dts-Task-Id"] for request in app.received[:2]] == [f"{run_id}.first"] * 2
    shards = {(request.headers["Dts-Shard-Index"], request.headers["Dts-Shard-Total"]) for request in app.received[2:]}
    assert shards == {("0", "2"), ("1", "2")}
