"""The console, the API and `dts retry` say how much of a bulk retry did not fit into the queue."""

from collections.abc import Iterator
from functools import partial

import pytest
from click.testing import CliRunner
from redis import Redis

from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.domain.status import Status
from common.domain.workflows.workflow import Workflow
from common.process.service import ServiceHost
from common.process.settings import Settings
from common.service.client import Client
from common.store.tasks import TaskStore
from common.store.writing import Limits
from dts_tools.cli.connection import Backend, Connection
from dts_tools.cli.root import root
from stage4_api.api.app import create_app
from stage4_api.api.server import ApiServer
from tests.stage5.console.conftest import Browser, ConsoleBackend


@pytest.fixture
def backend(redis: Redis, monkeypatch: pytest.MonkeyPatch) -> ConsoleBackend:
    monkeypatch.setattr("tests.stage5.console.conftest.TaskStore", partial(TaskStore, limits=Limits(pending=20)))
    return ConsoleBackend(redis)


@pytest.fixture(params=["store", "api"])
def place(request: pytest.FixtureRequest, backend: ConsoleBackend) -> Iterator[object]:
    clock, settings = SystemClock(), Settings.load({}, api_listen="127.0.0.1:0", api="api-1")
    if request.param == "store":
        yield Backend(backend.store, backend.redis, clock)
        return
    server = ApiServer(create_app(backend.service, settings, clock, IdGenerator(clock), ready=lambda: ""), settings)
    host = ServiceHost([server], clock)
    host.start()
    with Client(server.url) as client:
        yield Connection(client, clock)
    host.stop()


def test_repeating_the_command_takes_the_rest(backend: ConsoleBackend, place: object) -> None:
    ids = [f"t{number}" for number in range(60)]
    for task_id in ids:
        backend.store.cancel([backend.submit(task_id)], "ann")
    for left in (40, 20):
        result = CliRunner().invoke(root, ["retry", *ids], obj=place)
        assert (result.exit_code, backend.store.counts()[Status.PENDING]) == (1, 20)
        assert f"Not retried: {left} of 60 tasks" in result.stderr
        for task in backend.store.ready():
            backend.ends(backend.run(task.task_id))
    assert CliRunner().invoke(root, ["retry", *ids[40:]], obj=place).exit_code == 0


def test_the_console_retries_the_workflows_that_fit_and_any_single_one(
    backend: ConsoleBackend, browser: Browser
) -> None:
    for name in "uvw":
        backend.store.put_workflow(name, Workflow.of({"tasks": {"a": {"content": "x", "shards": 8}}}), "ann")
        backend.store.cancel_workflow(name, "ann")
    browser.post("/tasks/retry", all="runs", query="status=CANCELLED")
    assert "1 not retried: the task queue has no room" in browser.get("/runs").text
    assert backend.store.counts()[Status.PENDING] == 16
    browser.post("/tasks/retry", workflow="w")
    assert backend.store.counts()[Status.PENDING] == 24
