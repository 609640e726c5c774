"""Commands that work on the store call the handlers of the routes in their own process."""

import re

import pytest
from redis import Redis

from common.clock import SystemClock
from common.domain.errors import InvalidTask
from common.domain.ids import IdGenerator
from common.domain.tracing import Caller, called_by
from common.service.store_service import StoreService
from common.store.tasks import TaskStore
from dts_client.http import Refused
from dts_tools.cli.errors import report_error
from dts_tools.output.exit_codes import ExitCode
from stage4_api.api.app import ROUTES
from stage4_api.api.in_process import InProcessHttp, find_route
from stage4_api.api.reference import docs


@pytest.fixture
def http(redis: Redis) -> InProcessHttp:
    clock = SystemClock()
    return InProcessHttp(StoreService(TaskStore(redis), IdGenerator(clock)), clock)


def test_each_route_of_the_server_is_found_except_for_its_documentation() -> None:
    for route in ROUTES:
        if route in docs.ROUTES:
            continue
        found, ids = find_route(route.method, re.sub(r"\{\w+\}", "a%20b", route.path))
        assert (found.method, found.path) == (route.method, route.path)
        assert ids == dict.fromkeys(route.parameters, "a b")


def test_a_change_is_recorded_with_the_user_of_the_command(http: InProcessHttp) -> None:
    with called_by(Caller("host", "ann", admin=True)):
        http.ask("POST", "/api/v1/tasks", {"taskId": "t1", "content": "true"})
        (entry,) = http.ask("GET", "/api/v1/audit", query=[("id", "t1")])["entries"]
        task = http.ask("GET", "/api/v1/tasks/t1")
    assert (entry["user"], entry["via"]) == ("ann", "cli")
    assert type(task["status"]) is str


@pytest.mark.parametrize(
    ("path", "code"),
    [
        ("/api/v1/tasks/missing", "NOT_FOUND"),
        ("/api/v1/tasks/not%20an%20id", "NOT_FOUND"),
        ("/api/v1/nothing", "NOT_FOUND"),
        ("/api/v1/tasks?limit=many", "BAD_QUERY"),
    ],
)
def test_a_refusal_has_the_code_that_a_server_sends(http: InProcessHttp, path: str, code: str) -> None:
    with called_by(Caller("host", "ann", admin=True)), pytest.raises(Refused) as raised:
        http.ask("GET", path)
    assert raised.value.code == raised.value.api_code == code


def test_something_that_was_deleted_during_a_command_has_the_exit_code_of_a_missing_one(http: InProcessHttp) -> None:
    with called_by(Caller("host", "ann", admin=True)), pytest.raises(Refused) as raised:
        http.ask("POST", "/api/v1/workflows/deleted/machines", {"machine": "db1"})
    assert report_error(raised.value) is ExitCode.NOT_FOUND


def test_an_invalid_body_is_refused(http: InProcessHttp) -> None:
    with pytest.raises(InvalidTask, match="retrys"):
        http.ask("POST", "/api/v1/tasks", {"content": "true", "retrys": 1})
