"""All errors, in requests and behind the API, are returned as problem documents."""

import json
import logging
from collections.abc import Callable, Sequence

import pytest

from common.domain.errors import CorruptTask, Unanswered, Unavailable
from common.domain.status import Answer as Verdict
from common.domain.task import Submission, Task
from common.service.store_service import StoreService
from dts_client import Client
from dts_client.status import Submitted
from dts_tools.cli.errors import report_error
from tests.stage4.api.conftest import ApiBackend, ApiClient, MakeApi

TASKS = "/api/v1/tasks"


class FailingService(StoreService):
    """Carries out requests, and then raises an error a given number of times."""

    error: Exception = Unanswered("manager-1 did not answer")
    times = 0

    def submit_all(self, submissions: Sequence[Submission], by: str) -> list[Submitted]:
        return self._troubled(lambda: super(FailingService, self).submit_all(submissions, by))

    def cancel(self, task_ids: Sequence[str], by: str) -> list[Verdict]:
        return self._troubled(lambda: super(FailingService, self).cancel(task_ids, by))

    def retry(self, task_ids: Sequence[str], by: str, followers: bool = True) -> list[Verdict]:
        return self._troubled(lambda: super(FailingService, self).retry(task_ids, by))

    def get(self, task_id: str) -> Task | None:
        return self._troubled(lambda: super(FailingService, self).get(task_id))

    def _troubled[T](self, act: Callable[[], T]) -> T:
        answer = act()
        if self.times:
            self.times -= 1
            raise self.error
        return answer


@pytest.fixture
def service(backend: ApiBackend) -> FailingService:
    return FailingService(backend.store, backend.service._ids)


@pytest.fixture
def api(make_api: MakeApi, service: FailingService) -> ApiClient:
    return make_api(service)


def test_after_a_lost_answer_a_submission_is_repeated_and_creates_one_task(
    api: ApiClient, service: FailingService, backend: ApiBackend
) -> None:
    service.times = 1
    answer = api("POST", TASKS, {"content": "x"})
    assert (answer.status, answer.json["status"]) == (201, "PENDING")
    assert [task.task_id for task in backend.store.page().tasks] == [answer.json["taskId"]]


@pytest.mark.parametrize("body", [{"content": "x"}, {"content": "x", "requestId": "r"}])
def test_if_the_answer_stays_lost_the_client_gets_the_id_of_the_possible_task(
    api: ApiClient, service: FailingService, backend: ApiBackend, body: dict[str, str]
) -> None:
    service.times = 2
    answer = api("POST", TASKS, body)
    assert (answer.status, answer.code) == (503, "UNANSWERED")
    assert int(answer.headers["Retry-After"]) > 0
    task_id = answer.json["taskId"]
    assert task_id in answer.json["detail"]
    assert backend.store.get(task_id)
    again = api("POST", TASKS, body | {"taskId": task_id})
    assert (again.status, again.json["taskId"]) == (200, task_id)


def test_the_same_applies_to_batches(api: ApiClient, service: FailingService, backend: ApiBackend) -> None:
    service.times = 1
    body = {"tasks": [{"content": "x"}, {"content": "y"}]}
    answer = api("POST", f"{TASKS}:batch", body)
    assert [one["taskId"] for one in answer.json["results"]] == [
        task.task_id for task in reversed(backend.store.page().tasks)
    ]
    service.times = 2
    answer = api("POST", f"{TASKS}:batch", body)
    assert (answer.code, len(answer.json["taskIds"])) == ("UNANSWERED", 2)


def test_a_cancel_is_repeated_and_a_retry_is_not(api: ApiClient, service: FailingService) -> None:
    task_id = api.submit()
    service.times = 1
    assert api("DELETE", f"{TASKS}/{task_id}").status == 200
    service.times = 1
    answer = api("POST", f"{TASKS}/{task_id}/retry")
    assert (answer.status, answer.code) == (503, "UNANSWERED")
    assert "may have been carried out" in answer.json["detail"]


ERRORS = [
    (Unavailable("no manager can be reached"), 503, "UNAVAILABLE", "Nothing was done"),
    (CorruptTask("task 'x' can't be read back"), 500, "CORRUPT_TASK", "can't be read back"),
    (ZeroDivisionError("secret words"), 500, "INTERNAL", "see the log"),
]


@pytest.mark.parametrize(("error", "status", "code", "message"), ERRORS)
def test_each_error_behind_the_api_has_its_status_and_code(
    api: ApiClient,
    service: FailingService,
    error: Exception,
    status: int,
    code: str,
    message: str,
    caplog: pytest.LogCaptureFixture,
) -> None:
    task_id = api.submit()
    service.error, service.times = error, 1
    answer = api("GET", f"{TASKS}/{task_id}", headers={"X-Request-Id": "req-1"})
    assert (answer.status, answer.code) == (status, code)
    assert message in answer.json["detail"]
    assert b"secret words" not in answer.body
    assert ("Retry-After" in answer.headers) == (status == 503)
    errors = [record for record in caplog.records if record.levelno >= logging.ERROR]
    assert [("req-1" in record.getMessage(), record.exc_info is not None) for record in errors] == (
        [(True, True)] if code == "INTERNAL" else []
    )


WRONG: list[tuple[str, str, int, str]] = [
    ("GET", "/", 404, "NOT_FOUND"),
    ("GET", "/api/v1", 404, "NOT_FOUND"),
    ("GET", "/api/v1/tasks/", 404, "NOT_FOUND"),
    ("GET", "/api/v1//tasks", 404, "NOT_FOUND"),
    ("GET", "/api/v1/../v1/tasks", 404, "NOT_FOUND"),
    ("GET", "/api/v1/tasks/..", 404, "NOT_FOUND"),
    ("GET", "/api/v1/tasks/%2e%2e", 404, "NOT_FOUND"),
    ("GET", "/api/v1/tasks/a%2Flog", 400, "BAD_PATH"),
    ("GET", "/api/v1/tasks/a%5Clog", 400, "BAD_PATH"),
    ("GET", "/api/v1/tasks/a%00", 400, "BAD_PATH"),
    ("GET", "/api/v1/tasks/a%0aSet-Cookie:x", 400, "BAD_PATH"),
    ("GET", "/api/v1/tasks/%FF%FE", 404, "NOT_FOUND"),
    ("GET", "/docs/../settings.py", 404, "NOT_FOUND"),
    ("PUT", "/api/v1/tasks", 405, "METHOD_NOT_ALLOWED"),
    ("DELETE", "/api/v1/tasks", 405, "METHOD_NOT_ALLOWED"),
    ("TRACE", "/api/v1/tasks", 405, "METHOD_NOT_ALLOWED"),
    ("PROPFIND", "/api/v1/tasks/x", 405, "METHOD_NOT_ALLOWED"),
    ("GET", "/api/v1/tasks:batch", 405, "METHOD_NOT_ALLOWED"),
    ("GET", "/healthz?verbose=1", 400, "BAD_QUERY"),
    ("POST", "/api/v1/tasks?force=1", 400, "BAD_QUERY"),
]


@pytest.mark.parametrize(("method", "path", "status", "code"), WRONG)
def test_an_unknown_path_returns_a_problem(api: ApiClient, method: str, path: str, status: int, code: str) -> None:
    answer = api(method, path, headers={"X-Request-Id": "mine:1"})
    assert (answer.status, answer.code) == (status, code)
    assert answer.json["type"] == f"/docs#{code}"
    assert answer.json["instance"] == "urn:dts:request:mine:1"
    assert answer.headers["X-Request-Id"] == "mine:1"
    if status == 405:
        assert answer.headers["Allow"]


def test_a_missing_route_is_told_apart_from_a_missing_task(api: ApiClient) -> None:
    assert "may need a newer server" in api("GET", "/api/v1/future").json["detail"]
    assert "server" not in api("GET", "/api/v1/tasks/missing").json["detail"]


@pytest.mark.parametrize("content_type", ["", "text/plain", "application/x-www-form-urlencoded", "application/jsonp"])
def test_a_body_of_another_type_is_refused(api: ApiClient, content_type: str) -> None:
    answer = api("POST", TASKS, b'{"content": "x"}', {"Content-Type": content_type})
    assert (answer.status, answer.code) == (415, "UNSUPPORTED_MEDIA_TYPE")
    fine = api("POST", TASKS, b'{"content": "x"}', {"Content-Type": "application/json; charset=utf-8"})
    assert fine.status == 201


def test_a_too_large_body_is_refused_with_the_limit(make_api: MakeApi) -> None:
    api = make_api(api_body=1024)
    answer = api("POST", TASKS, {"content": "x" * 2000})
    assert (answer.status, answer.code) == (413, "TOO_LARGE")
    assert "1,024 bytes" in answer.json["detail"]
    assert make_api()("POST", TASKS, {"content": "x" * 2_000_000}).code == "TOO_LARGE"
    assert make_api()("POST", TASKS, {"content": "x" * 1_000_001}).code == "INVALID_TASK"


@pytest.mark.parametrize("given", ["", "two words", "x" * 129, "ä", "a\tb", "<script>"])
def test_a_harmful_request_id_is_replaced(api: ApiClient, given: str) -> None:
    answer = api("GET", "/healthz", headers={"X-Request-Id": given})
    assert answer.headers["X-Request-Id"] not in ("", given)


def test_every_answer_has_security_headers(api: ApiClient) -> None:
    for path in ("/healthz", TASKS, "/docs", "/nowhere"):
        headers = api("GET", path).headers
        assert headers["X-Content-Type-Options"] == "nosniff"
        assert headers["X-Frame-Options"] == "DENY"
        assert "frame-ancestors 'none'" in headers["Content-Security-Policy"]
        assert headers["Cache-Control"]


HOSTILE = [
    "'; DROP TABLE tasks; --",
    "<script>alert(1)</script>",
    "{{7*7}}${jndi:ldap://x}",
    "../../etc/passwd",
    "\u202eevil\u2066",
    "*?[a-z]",
    "🙂" * 50,
    "%s%n%x",
    "task:x:history",
]


@pytest.mark.parametrize("text", HOSTILE)
def test_hostile_text_is_escaped(api: ApiClient, backend: ApiBackend, text: str) -> None:
    body = {"type": "PYTHON", "content": text, "requestId": text, "args": [text]}
    answer = api("POST", TASKS, body)
    assert answer.status == 201
    assert api("POST", TASKS, body).json == answer.json
    shown = api("GET", answer.headers["Location"])
    assert shown.headers["Content-Type"] == "application/json"
    assert (shown.json["content"], shown.json["args"], shown.json["requestId"]) == (text, [text], text)
    found = api("GET", f"{TASKS}?name={json.dumps(text)[1:5]}")
    assert found.status in (200, 400)
    assert len(backend.store.page().tasks) == 1


def test_readiness_is_reported_with_the_reason(make_api: MakeApi) -> None:
    assert make_api()("GET", "/readyz").json == {"status": "ok"}
    answer = make_api(ready=lambda: "no manager can be reached")("GET", "/readyz")
    assert (answer.status, answer.code, answer.json["detail"]) == (503, "NOT_READY", "no manager can be reached")


@pytest.mark.long
@pytest.mark.parametrize(("method", "warnings"), [("get", 0), ("retry", 1)])
def test_a_command_warns_once_of_an_unanswered_change_and_never_of_a_read(
    api: ApiClient, service: FailingService, capsys: pytest.CaptureFixture[str], method: str, warnings: int
) -> None:
    task_id = api.submit()
    service.times = 99
    with Client(api.server.url) as client, pytest.raises(Unanswered) as raised:
        getattr(client, method)(task_id)
    assert report_error(raised.value) == 5
    assert capsys.readouterr().err.count("may have been carried out") == warnings
