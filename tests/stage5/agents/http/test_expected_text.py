"""`expect.text` reads an answer as a person does, so words in its markup or keys don't count."""

import json
import time

import pytest

from common.domain.status import Status
from stage5_ops.agents.http.program.words import Place, find_words
from tests.stage5.agents.http.application import JSON, Application, whole
from tests.stage5.agents.http.conftest import Caller

pytestmark = pytest.mark.long

HTML = "Content-Type: text/html"
PLAIN = "Content-Type: text/plain"
XML = "Content-Type: text/xml"
LOGIN = '<form><button class="btn btn-success">Log in</button></form>'
NOTICE = "<br />\n<b>Notice</b>: Undefined index<br />\n"
IN_MARKUP = "only in the answer's markup"
FLAG = 'replace `text` with `json: {"success": true}`'
FOUND = {
    "escaped json": ("同步成功", json.dumps({"msg": "同步成功"}), JSON),
    "json as html": ("同步成功", json.dumps({"data": [{"msg": "同步成功"}]}), HTML),
    "escaped slash": ("3/3 done", r'{"msg": "3\/3 done"}', JSON),
    "after an escaped line break": ("success", r'{"log": "import\nsuccess"}', JSON),
    "number": ("1.10", '{"1.10": 1.10}', JSON),
    "boolean": ("true", '{"true": true}', JSON),
    "key and value": ("success", '{"success": true, "code": 1, "msg": "success"}', JSON),
    "entity": ("Import terminé", "Import termin&eacute;", HTML),
    "entity in a page": ("Import terminé", "<p>Import&nbsp;termin&#233;</p>", HTML),
    "quotes": ('Import "a" done', "<p>Import &quot;a&quot; done</p>", HTML),
    "split by tags": ("Import finished", "<p><b>Import</b> fin<i>ished</i></p>", HTML),
    "split by lines": ("Import is finished", "<p>Import\nis\r\n   finished</p>", HTML),
    "words of two lines": ("Import\nfinished", "<pre>Import\r\nfinished</pre>", HTML),
    "after a notice of PHP": ("同步成功", NOTICE + json.dumps({"msg": "同步成功"}), HTML),
    "ndjson": ("同步成功", json.dumps({"msg": "同步成功"}) + '\r\n{"rows": 1}\r\n', JSON),
    "text before json": ("success", 'success\n{"success": 17}', PLAIN),
    "plain text about a script": ("Import finished", "skipped <script> in row 3\nImport finished\n", PLAIN),
    "plain text about a comment": ("Import finished", "a --> b: skipped <!-- in row 3\nImport finished", PLAIN),
    "between tags": ("success", "<span>Status</span><span>success</span>", HTML),
    "after a hidden element": ("success", "<div hidden><div>a<br/></div></div>success", HTML),
    "after a hidden input": ("success", "<p><input hidden>success</p>", HTML),
    "after a hidden item without an end": ("success", "<ul><li hidden>a<li>success</ul>", HTML),
    "after a list with a hidden item": ("success", "<ul><li hidden>a</ul>success", HTML),
    "not hidden": ("success", '<row hidden="false">success</row>', XML),
    "value of an event": ("success", 'data: {"state":"success"}\n\n', PLAIN),
    "words around a quoted name": ('Imported "a"', 'Imported "a": 3 rows', PLAIN),
    "indented after a notice": ("同步成功", NOTICE + json.dumps({"msg": "同步成功"}, indent=2), HTML),
    "title": ("success", "<title>success</title>", HTML),
    "after a script": ("success", "<script>if (a<b) {}</script>success &", HTML),
    "after an odd section": ("success", "<![x]><![ ]><p>success</p>", HTML),
    "after a huge reference": ("success", f"<p>&#{'9' * 5000}; success</p>", HTML),
    "after an image": ("success", f'<img src="data:,{"A" * 50_000}">success', HTML),
    "cdata": ("SUCCESS", "<xml><code><![CDATA[SUCCESS]]></code></xml>", XML),
    "plain text": ("success", "rows<limit, success, time>0", PLAIN),
    "plain text as html": ("success", "sent to <success@example.com>", HTML),
    "words with tags": ("<state>OK</state>", "<a><state>OK</state></a>", XML),
    "words with an attribute": ('state="OK"', '<a state="OK"/>', XML),
    "words with a key": ('"code":0', '{"code":0}', JSON),
    "words in quotes": ('"ok"', '{"state":"ok"}', JSON),
    "key with any value": ('"orderId":', '{"orderId": "A17"}', JSON),
}
INVISIBLE = {
    "login": (LOGIN, HTML, IN_MARKUP),
    "login as plain text": (LOGIN, PLAIN, IN_MARKUP),
    "script": ("<h1>Error</h1><script>$.ajax({success: function () {}})</script>", HTML, IN_MARKUP),
    "style": ("<style>.success {color: green}</style>Error", HTML, IN_MARKUP),
    "comment": ("<!-- a > success -->Error", HTML, IN_MARKUP),
    "attribute": ('<img alt="a > success">Error', HTML, IN_MARKUP),
    "xml": ("<r><success>false</success></r>", XML, 'write `text: "<success>true</success>"`'),
    "soap": ("<s:Body><m:success>false</m:success></s:Body>", XML, '`text: "<m:success>true</m:success>"`'),
    "false": ('{"success": false, "code": 500}', JSON, FLAG),
    "true": ('{"success": true}', JSON, FLAG),
    "false as html": ('{"success": false}', HTML, FLAG),
    "false and a message": ('{"success": false, "msg": "no success"}', JSON, FLAG),
    "nested": ('{"data": {"success": false}}', JSON, '`json: {"data": {"success": true}}`'),
    "after a notice of PHP": (NOTICE + '{"success":false}', HTML, "Write the key with its quotes and its value"),
    "ndjson": ('{"rows":1}\n{"success":false}\n', JSON, "Write the key with its quotes and its value"),
    "event": ('data: {"success":false}\n\n', PLAIN, "only in a key"),
    "before a text": ('{"success":false}\nTook 3 ms', PLAIN, "only in a key"),
    "before a comment": ('{"success":false}<!-- 3ms -->', HTML, "only in a key"),
    "jsonp": ('cb({"success":false})', PLAIN, "only in a key"),
    "indented after a notice": (NOTICE + '{\n  "success": false\n}', HTML, "only in a key"),
    "json in a value": (json.dumps({"d": '{"success":false}'}), JSON, "only in a key"),
    "single quotes": ("{'success': False}", PLAIN, "only in a key"),
    "hidden": ("<div hidden><div>a<br/></div>success</div>Error", HTML, IN_MARKUP),
    "not displayed": ('<p style="color: red; display:none">success</p>Error', HTML, IN_MARKUP),
    "only a script": ("<script>success()</script>", HTML, IN_MARKUP),
    "count": ('{"success": 17}', JSON, "only in a key"),
    "value of an attribute": ('<result status="success"/>', XML, IN_MARKUP),
    "xhtml": (f'<?xml version="1.0"?><html>{LOGIN}</html>', XML, IN_MARKUP),
}
MISSING = {
    "two values": ("Import done", '["Import", "done"]'),
    "two cells": ("success", "<td>suc</td><td>cess</td>"),
    "two rows": ("Import finished", "<tr><td>Last Import</td></tr><tr><td>finished jobs: 0</td></tr>"),
    "two blocks": ("Import finished", "<h1>Import</h1>\n<p>finished jobs: 0</p>"),
    "two lines of a page": ("Import finished", "Last Import<br>finished jobs: 0"),
    "two lines of a log in a page": ("Import finished", "<pre>Last Import\nfinished jobs: 0</pre>"),
    "two lines of a text": ("Import finished", "R&D Import\nfinished jobs: 0"),
    "two lines of a value": ("Import finished", json.dumps({"log": "Last Import\nfinished jobs: 0"})),
    "json in a script": ("成功", f"<script>\n{json.dumps({'label': '成功'})}\n</script>"),
    "part of a word": ("success", "<p>un&#115;uccessful</p>"),
    "escaped key": ("成功", json.dumps({"成功": False})),
    "escaped markup": ("<state>OK</state>", "<p>&lt;state&gt;OK&lt;/state&gt;</p>"),
    "a number for a string": ('"0"', '{"code": 0}'),
    "other spacing of a key": ('"code":0', '{"code": 0}'),
}


@pytest.mark.parametrize("case", FOUND)
def test_words_that_a_reader_sees_are_a_success(case: str, call: Caller, app: Application) -> None:
    words, answer, content_type = FOUND[case]
    app.answers(whole(answer.encode(), content_type))
    result = call({"url": app.url, "expect": {"text": words}}).result()
    assert (result.status, result.error, result.warnings) == (Status.SUCCESS, "", ())


@pytest.mark.parametrize("case", INVISIBLE)
def test_words_in_markup_or_a_key_fail_without_a_retry(case: str, call: Caller, app: Application) -> None:
    answer, content_type, message = INVISIBLE[case]
    app.answers(whole(answer.encode(), content_type))
    result = call({"url": app.url, "expect": {"text": "success"}}).result()
    assert (result.status, result.retryable) == (Status.FAILED, False)
    assert message in result.error


@pytest.mark.parametrize("case", MISSING)
def test_decoding_does_not_invent_words(case: str, call: Caller, app: Application) -> None:
    words, answer = MISSING[case]
    app.answers(whole(answer.encode()))
    assert "does not contain the words" in call({"url": app.url, "expect": {"text": words}}).result().error


def test_a_page_in_gbk_is_read_like_any_other(call: Caller, app: Application) -> None:
    app.answers(whole('<p title="完成">同步<b>成功</b></p>'.encode("gbk"), f"{HTML}; charset=GBK"))
    seen = call({"url": app.url, "expect": {"text": "同步成功"}}).result()
    hidden = call({"url": app.url, "expect": {"text": "完成"}}).result()
    assert (seen.status, seen.warnings) == (Status.SUCCESS, ())
    assert IN_MARKUP in hidden.error


@pytest.mark.parametrize("words", ['"success"', '"success":'])
def test_a_key_in_quotes_does_not_hide_that_it_is_false(words: str, call: Caller, app: Application) -> None:
    app.answers(whole(b'{"success":false}'))
    result = call({"url": app.url, "expect": {"text": words}}).result()
    assert FLAG in result.error


def test_a_key_with_any_value_can_be_expected_as_the_error_says(call: Caller, app: Application) -> None:
    app.answers(whole(b'{"orderId": "A17"}'))
    error = call({"url": app.url, "expect": {"text": "orderId"}}).result().error
    assert """write `text: '"orderId":'`""" in error
    result = call({"url": app.url, "expect": {"text": '"orderId":'}}).result()
    assert (result.status, result.warnings) == (Status.SUCCESS, ())


@pytest.mark.parametrize("secret", ["hunter2hunter2", 'hunter2"geheimä', "hunter2" * 200])
def test_the_advice_has_no_secret(secret: str, call: Caller, app: Application) -> None:
    app.answers(whole(json.dumps({secret: {"success": False}}).encode()))
    error = call({"url": app.url, "expect": {"text": "success"}}, secret).result().error
    assert "only in a key" in error
    assert "hunter2" not in error


@pytest.mark.parametrize(
    "piece", ["<div>", "<a ", "<a b='", '<a b="c" ', "<a b='>", "<!--", "<![", "</", "<?", "<", "&#", "<script>", "["]
)
def test_hostile_markup_takes_no_quadratic_time(piece: str) -> None:
    started = time.process_time()
    assert find_words('<p class="success"></p>' + piece * 100_000, "success") is Place.MARKUP
    assert time.process_time() - started < 5


def test_json_that_is_nested_too_deeply_is_searched_literally() -> None:
    assert find_words("[" * 100_000 + '"success"' + "]" * 100_000, "success") is Place.TEXT
