"""Only a whole, final, expected answer is a success."""

import gzip
from typing import Any

import pytest

from common.domain.retry_time import RetryTime
from common.domain.status import Status
from tests.stage5.agents.http.application import JSON, Application, head, whole
from tests.stage5.agents.http.conftest import Caller

pytestmark = pytest.mark.long

CHUNKED = head("Transfer-Encoding: chunked")
GZIP = "Content-Encoding: gzip"
CODE = {"json": {"code": 200}}
FAILURES: dict[str, tuple[bytes, dict[str, Any], str]] = {
    "nothing": (b"", {}, "closed the connection"),
    "cut headers": (b"HTTP/1.1 200 OK\r\nContent-Le", {}, "closed the connection"),
    "cut body": (whole(b"12345678")[:-4], {}, "4 bytes are missing"),
    "cut chunks": (CHUNKED + b"2\r\nok\r\n", {}, "no whole answer"),
    "cut size of a chunk": (CHUNKED + b"2\r\nok\r\n00", {}, "no whole answer"),
    "cut json": (head(JSON) + b'{"a": [1', {}, "before the end of its JSON"),
    "cut json without a type": (head() + b'{"a":', {}, "before the end of its JSON"),
    "cut gzip": (head(GZIP) + gzip.compress(b"done")[:-3], {}, "broke off"),
    "two lengths": (whole(b"ok", "Content-Length: 9"), {}, "invalid Content-Length"),
    "interim": (head(status=102) + head(status=199) + whole(status=500), {}, "HTTP 500 Internal Server Error"),
    "upgrade": (head(status=101), {}, "another protocol"),
    "redirect": (whole(b"", "Location: /login", status=302), {}, "Redirects are not followed"),
    "login": (whole(b'{"code":401}'), CODE, "HTTP 200 OK, but the answer's `code` is 401; expected 200"),
    "message": (whole(b'{"code":500,"msg":"locked"}'), CODE, 'expected 200. Its `msg` is "locked"'),
    "status and message": (whole(b'{"message":"locked"}', status=409), {}, 'Conflict. Its `message` is "locked"'),
    "page": (whole(b"<html>"), CODE, "the answer is not JSON"),
    "1 for true": (whole(b'{"a":[{"b":1}]}'), {"json": {"a": [{"b": True}]}}, "`a[0].b` is 1; expected true"),
}
SUCCESSES: dict[str, tuple[bytes, dict[str, Any], str, str]] = {
    "interim": (head("Link: </a>", status=103) + CHUNKED + b"2\r\nok\r\n0\r\n\r\n", {}, "ok", ""),
    "no content": (head(JSON, status=204), {}, "", ""),
    "gzip": (head(GZIP) + gzip.compress(b"a" * 300_000) + gzip.compress(b"b"), {}, "a" * 300_000 + "b", ""),
    "gbk": (whole("结算".encode("gbk"), "Content-Type: text/plain;charset=GBK"), {}, "结算", ""),
    "utf-16": (whole(b"\0o\0k", "Content-Type: text/plain;charset=UTF-16"), {}, "ok", ""),
    "more keys": (head(JSON) + b'{"code":200,"n":1}', CODE, '{"code":200,"n":1}', ""),
    "redirect": (whole(status=302), {"status": 302}, "", ""),
    "login": (whole(b'{"code":401}'), {}, '{"code":401}', '"code": 401, which looks like a failure'),
    "only a status": (whole(b'{"code":401}'), {"status": 200}, '{"code":401}', "looks like a failure"),
    "no end mark": (head() + b"do", {}, "do", "it may be cut"),
}


@pytest.mark.parametrize("case", FAILURES)
def test_a_bad_answer_fails_and_the_request_is_sent_once(case: str, call: Caller, app: Application) -> None:
    answer, expect, error = FAILURES[case]
    app.answers(answer)
    result = call({"url": app.url, "expect": expect}).result()
    assert error in result.error
    assert result.charged
    assert len(app.received) == 1


@pytest.mark.parametrize("case", SUCCESSES)
def test_a_good_answer_is_the_output_and_the_value(case: str, call: Caller, app: Application) -> None:
    answer, expect, text, warning = SUCCESSES[case]
    app.answers(answer)
    attempt = call({"url": app.url, "expect": expect}, returns="text")
    result = attempt.result()
    assert result.status is Status.SUCCESS, (result.error, attempt.log)
    assert result.returned == attempt.log == text
    assert [warning in found.message for found in result.warnings] == ([True] if warning else [])


def test_a_redirect_shows_its_target_without_the_session(call: Caller, app: Application) -> None:
    app.answers(whole(b"", "Location: /login;jsessionid=1?key=2", status=302))
    attempt = call({"url": app.url})
    assert attempt.result().status is Status.FAILED
    assert attempt.log.startswith("Location: /login\n")


def test_an_answer_that_is_no_value_does_not_repeat_the_work(call: Caller, app: Application) -> None:
    app.answers(whole("结算".encode("gbk")))
    result = call({"url": app.url}, returns="text").result()
    assert "`outputEncoding`" in result.error
    assert not result.retryable
    assert call({"url": app.url}, returns="text", output_encoding="gbk").result().returned == "结算"


@pytest.mark.parametrize(("header", "wait"), [("Mon, 01 Jan 2001 00:02:00 GMT", 120), ("1", 10), ("9999999", 86_400)])
def test_retry_after_delays_the_retry(header: str, wait: int, call: Caller, app: Application) -> None:
    app.answers(whole(b"", f"Retry-After: {header}", "Date: Mon, 01 Jan 2001 00:00:00 GMT", status=429))
    assert call({"url": app.url}, retries=1, retry_delay=10).result().retry_after == RetryTime(wait)
