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
    "fail": (whole(b"fail"), {"text": "success"}, 'does not contain the words "success"; it is "fail"'),
    "part of a word": (whole(b"<b>Fatal error</b>: broken token"), {"text": "ok"}, "does not contain"),
    "no text": (whole(status=204), {"text": "ok"}, "does not contain"),
    "text but not json": (whole(b'{"code":1,"a":"ok"}'), CODE | {"text": "ok"}, "`code` is 1"),
    "page in gbk": (whole("<p>错误".encode("gbk")), CODE, "is not valid utf-8"),
    "code in gbk": (whole('{"code":500,"msg":"错误"}'.encode("gbk")), CODE, "`code` is 500"),
    "unreadable error": (whole(b"x", "Content-Encoding: br", status=500), CODE, "HTTP 500"),
}
SUCCESSES: dict[str, tuple[bytes, dict[str, Any], str]] = {
    "interim": (head("Link: </a>", status=103) + CHUNKED + b"2\r\nok\r\n0\r\n\r\n", {}, "ok"),
    "no content": (head(JSON, status=204), {}, ""),
    "gzip": (head(GZIP) + gzip.compress(b"a" * 300_000) + gzip.compress(b"b"), {}, "a" * 300_000 + "b"),
    "more keys": (head(JSON) + b'{"code":200,"n":1}', CODE, '{"code":200,"n":1}'),
    "redirect": (whole(status=302), {"status": 302}, ""),
    "a country": (whole(b'{"code":"DE"}'), {}, '{"code":"DE"}'),
    "1 for good": (whole(b'{"code":1,"msg":"ok"}'), {}, '{"code":1,"msg":"ok"}'),
    "a postcode": (whole(b'{"code":40210}'), {}, '{"code":40210}'),
    "the state of other work": (whole(b'{"status":"failed","errors":2}'), {}, '{"status":"failed","errors":2}'),
    "a flag in the data": (whole(b'{"rows":[{"ok":false}]}'), {}, '{"rows":[{"ok":false}]}'),
    "an earlier line of ndjson": (whole(b'{"ok":false}\n{"ok":true}'), {}, '{"ok":false}\n{"ok":true}'),
    "only a status": (whole(b'{"code":401}'), {"status": 200}, '{"code":401}'),
    "empty json": (whole(b'{"ok":false}'), {"json": {}}, '{"ok":false}'),
    "accepted is enough": (whole(b"queued", status=202), {"status": 202}, "queued"),
    "no end mark": (head() + b"done", {}, "done"),
    "text": (whole(b"<p>a\r\nok (3)</p>"), {"text": "a\nok (3)\n"}, "<p>a\r\nok (3)</p>"),
    "chinese text": (whole("结算成功了".encode(), status=202), {"text": "成功"}, "结算成功了"),
}
SAYS_FAILED = {
    "success": (whole(b'{"success":false,"msg":"locked"}'), '"locked". To retry such answers, describe a good one'),
    "ok": (whole(b'{"ok":false}'), "`expect: {json: {ok: true}}`"),
    "code": (whole(b'{"code":401}'), "`expect: {json: {code: 200}}`"),
    "code as text": (whole(b'{"code":"500"}'), '`expect: {json: {code: "200"}}`'),
    "created": (whole(b'{"success":"false"}', status=201), "write `expect: {status: 201}`"),
    "beside nan": (whole(b'{"mean":NaN,"ok":false}'), '"ok": false'),
    "in utf-16": (whole('{"ok":false}'.encode("utf-16")), '"ok": false'),
    "in undeclared gbk": (whole('{"code":500,"msg":"错误"}'.encode("gbk")), '"code": 500'),
    "after a notice": (whole(b'<b>Notice</b>: x<br>\n{"success": false}'), """{text: '"success": true'}"""),
    "indented after a notice": (whole(b'Notice: x\n{\n  "code": 500\n}\n'), '"code": 500'),
    "last line of ndjson": (whole(b'{"rows":1}\r\n{"ok":false}\r\n'), '"ok": false'),
    "accepted": (whole(status=202), "write `expect: {status: 202}`"),
}
LARGE = whole(b'{"code":200,"rows":"' + b"a" * 2**22 + b'"}')
UNCHECKED: dict[str, tuple[bytes, dict[str, Any]]] = {
    "large json": (LARGE, CODE),
    "large text": (LARGE, {"text": "rows"}),
    "brotli": (whole(b"x", "Content-Encoding: br"), {}),
    "damaged gzip": (whole(b"no gzip", GZIP), {}),
    "nan": (whole(b'{"code":200,"mean":NaN}'), CODE),
    "json in unmarked utf-16": (whole('{"code":200,"ü":1}'.encode("utf-16-le")), CODE),
    "json in gbk": (whole('{"msg":"成功"}'.encode("gbk")), {"json": {"msg": "成功"}}),
    "text in gbk": (whole("成功".encode("gbk")), {"text": "成功"}),
}


@pytest.mark.parametrize("case", FAILURES)
def test_a_bad_answer_fails_and_the_request_is_sent_once(case: str, call: Caller, app: Application) -> None:
    answer, expect, error = FAILURES[case]
    app.answers(answer)
    result = call({"url": app.url, "expect": expect}).result()
    assert error in result.error
    assert result.charged
    assert result.retryable
    assert len(app.received) == 1


@pytest.mark.parametrize("case", SUCCESSES)
def test_a_good_answer_is_the_output_and_the_value(case: str, call: Caller, app: Application) -> None:
    answer, expect, text = SUCCESSES[case]
    app.answers(answer)
    attempt = call({"url": app.url, "expect": expect}, returns="text")
    result = attempt.result()
    assert result.status is Status.SUCCESS, (result.error, attempt.log)
    assert result.returned == attempt.log == text
    assert result.warnings == ()


@pytest.mark.parametrize("case", SAYS_FAILED)
def test_an_answer_that_says_failed_fails_and_names_the_line_to_write(
    case: str, call: Caller, app: Application
) -> None:
    answer, advice = SAYS_FAILED[case]
    app.answers(answer)
    result = call({"url": app.url}).result()
    assert (result.status, result.retryable) == (Status.FAILED, False)
    assert advice in result.error


@pytest.mark.parametrize("case", UNCHECKED)
def test_a_success_that_cannot_be_checked_is_not_retried(case: str, call: Caller, app: Application) -> None:
    answer, expect = UNCHECKED[case]
    app.answers(answer)
    result = call({"url": app.url, "expect": expect}).result()
    assert (result.status, result.retryable) == (Status.FAILED, False)
    assert "not retried" in result.error


def test_an_expected_text_that_becomes_empty_sends_nothing(call: Caller, app: Application) -> None:
    result = call({"url": app.url, "expect": {"text": "$WORD"}}, env={"WORD": ""}).result()
    assert "it is empty" in result.error
    assert app.received == []


def test_a_redirect_shows_its_target_without_the_session(call: Caller, app: Application) -> None:
    app.answers(whole(b"", "Location: /login;jsessionid=1?key=2", status=302))
    attempt = call({"url": app.url})
    assert attempt.result().status is Status.FAILED
    assert attempt.log.startswith("\nLocation: /login\n")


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
