"""If a task-manager lacks an operation, the API and the console answer 503 and say to finish the upgrade."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from functools import partial

import pytest

from common.clock import SystemClock
from common.domain.errors import UnknownMethod
from common.domain.ids import IdGenerator
from common.domain.status import Status
from common.process.service import ServiceHost
from common.rpc.client import RpcClient
from common.rpc.connections import RpcConnection
from common.rpc.server import Methods, RpcServer
from common.settings import Settings
from stage4_api.api.app import create_app
from stage4_api.manager.service import RemoteService, rpc_methods
from tests.stage5.console.conftest import ConsoleApp, ConsoleBackend

Connect = Callable[..., RpcClient]


@pytest.fixture
def connect() -> Iterator[Connect]:
    """Starts a task-manager for each set of methods, and returns a client of them all."""
    clock = SystemClock()
    with ExitStack() as cleanup:

        def start_managers(*methods_of_managers: Methods) -> RpcClient:
            servers = [RpcServer("127.0.0.1:0", "secret", "tests", methods, clock) for methods in methods_of_managers]
            host = ServiceHost(servers, clock)
            host.start()
            cleanup.callback(host.stop)
            dial = partial(RpcConnection, secret="secret", service="tests", io_timeout=30)
            client = RpcClient(lambda: [server.address for server in servers], dial, 30, clock)
            return cleanup.enter_context(closing(client))

        yield start_managers


def methods_without(backend: ConsoleBackend, missing: str) -> Methods:
    return {name: method for name, method in rpc_methods(backend.service).items() if name != missing}


def test_the_api_says_to_finish_the_upgrade(backend: ConsoleBackend, connect: Connect) -> None:
    service = RemoteService(connect(methods_without(backend, "retry")))
    clock = SystemClock()
    api = create_app(service, Settings.load({}), clock, IdGenerator(clock), ready=str).test_client()

    response = api.post("/api/v1/tasks/report/retry")

    assert response.json
    assert (response.status_code, response.json["code"]) == (503, "UNAVAILABLE")
    assert "does not support retry. Finish the upgrade" in response.json["detail"]


@pytest.mark.parametrize(("language", "advice"), [("en", "Finish the upgrade"), ("zh-CN", "请完成升级")])
def test_the_console_says_it_too(backend: ConsoleBackend, connect: Connect, language: str, advice: str) -> None:
    service = RemoteService(connect(methods_without(backend, "workflows")))
    with closing(ConsoleApp(service, Settings.load({}, api="api-1"))) as console:
        page = console.browser().get("/workflows", **{"Accept-Language": language})

    assert page.status == 503
    assert advice in page.text


def test_an_upgraded_manager_takes_the_call(backend: ConsoleBackend, connect: Connect) -> None:
    service = RemoteService(connect(methods_without(backend, "retry"), rpc_methods(backend.service)))

    # The managers take turns, so one of these calls goes to the other one first.
    assert [service.retry(["report"], "ann") for _ in range(2)] == [["NOT_FOUND"]] * 2


def test_an_unknown_argument_is_not_ignored(backend: ConsoleBackend, connect: Connect) -> None:
    backend.submit("report")
    client = connect(rpc_methods(backend.service))

    with pytest.raises(UnknownMethod, match=r"does not support cancel\(dry_run\)"):
        client.call("cancel", {"task_ids": ["report"], "by": "ann", "dry_run": True}, repeatable=True)

    assert backend.service.counts()[Status.PENDING] == 1
