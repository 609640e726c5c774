"""Each value is encoded for its place, or refused."""

import json
from pathlib import Path
from typing import Any
from xml.etree.ElementTree import fromstring

import pytest

from dts_client.pool import Request
from stage5_ops.agents.http.program.messages import Refused
from stage5_ops.agents.http.program.request import build_request
from stage5_ops.agents.http.program.variables import Variables
from tests.stage5.agents.http.application import Application
from tests.stage5.agents.http.conftest import Caller

pytestmark = pytest.mark.long

URL = "http://app.invalid"
ODD = '09:00 <a> & "b" \\ ]]> 结\n$TASK_ID'


def request_with(value: str, **http: Any) -> Request:
    environ = {"TASK_ID": "t", "TASK_ATTEMPT": "1", "V": value}
    return build_request({"url": URL, "method": "POST", **http}, Variables(environ, {}), environ)[1]


def body_of(content_type: str, body: str) -> dict[str, Any]:
    return {"headers": {"content-type": content_type}, "body": body}


def test_a_value_arrives_unchanged() -> None:
    assert request_with("a/b &#", url=URL + "/$V?v=${V}").path == "/a%2Fb%20%26%23?v=a%2Fb%20%26%23"
    assert request_with(f"{URL}/a?b=%20\n", url="$V").path == "/a?b=%20"
    assert json.loads(request_with(ODD, json=["$V"]).body or "") == [ODD]
    assert json.loads(request_with(ODD, **body_of("application/json", r'["\"", "$V"]')).body or "") == ['"', ODD]
    xml = request_with(ODD, **body_of("text/xml", '<a b="$V">$V<![CDATA[$V$V]]></a>')).body
    element = fromstring(xml or "")
    assert (element.get("b"), element.text) == (ODD, ODD * 3)
    form = body_of("application/x-www-form-urlencoded; charset=GBK", "v=$V")
    assert request_with("结+", **form).body == b"v=%BD%E1%2B"


@pytest.mark.parametrize(
    ("value", "http", "why"),
    [
        ("..", {"url": URL + "/shops/$V/all"}, "another path"),
        ("a/../b", {"url": URL + "/$V"}, "another path"),
        ("", {"url": URL + "/shops/$V"}, "another path"),
        ("b.invalid/", {"url": "http://$V.app.invalid"}, "host name"),
        ("app.invalid", {"url": "$V"}, "not a URL"),
        ("a\nB: c", {"headers": {"A": "$V"}}, "line break"),
        ('1, "b": 2', body_of("application/json", '{"a": $V}'), "not a JSON value"),
        ("\1", body_of("text/xml", "<a>$V</a>"), "control character"),
        ("结", body_of("text/plain; charset=latin-1", "$V"), "lacks a character"),
        ("a", {"body": "v=$V"}, "Content-Type"),
    ],
)
def test_a_value_that_would_change_the_request_is_refused(value: str, http: dict[str, Any], why: str) -> None:
    with pytest.raises(Refused, match=why):
        request_with(value, **http)


def test_headers_are_sent_once_and_as_written(call: Caller, app: Application) -> None:
    headers = {"SOAPAction": "a", "user-agent": "b", "HOST": "c", "accept": "d", "content-type": "text/json"}
    call({"url": app.url, "headers": headers, "json": 1}).result()
    names = set(map(str.lower, headers))
    sent = [(name, text) for name, text in app.received[0].headers.items() if name.lower() in names]
    assert sorted(sent) == sorted(headers.items())


@pytest.mark.parametrize(
    ("content_type", "sent"), [("application/x-www-form-urlencoded", b"a=1&b=x%0A"), ("text/plain", b"a=1&b=x\n\n")]
)
def test_only_a_form_loses_its_last_line_break(content_type: str, sent: bytes, call: Caller, app: Application) -> None:
    call({"url": app.url, **body_of(content_type, "a=1&b=$V\n")}, env={"V": "x\n"}).result()
    assert app.received[0].body == sent


def test_a_list_is_not_sent_as_text(tmp_path: Path) -> None:
    (tmp_path / "shops").write_text("[1]")
    variables = Variables({"TASK_PARAMS": str(tmp_path)}, {"shops": [1]})
    with pytest.raises(Refused, match=r"write `\{from: shops\}`"):
        variables.fill_json("json", "$PARAM_SHOPS")
    assert variables.fill_json("json", {"from": "shops"}) == [1]


@pytest.mark.parametrize(
    ("text", "advice"), [("$TOKEN", "`secrets`"), ("$PARAM_DYA", "`env`"), ("${day}", "PARAM_DAY")]
)
def test_a_call_with_a_missing_variable_sends_nothing(text: str, advice: str, call: Caller, app: Application) -> None:
    error = call({"url": app.url, "json": [text]}, env={"PARAM_DAY": "1"}).result().error
    assert f"the task has no variable {text}" in error
    assert advice in error
    assert app.received == []


def test_other_texts_with_a_dollar_are_sent_as_they_are() -> None:
    variables = Variables({"PARAM_ID": "$TOKEN"}, {})
    texts = ["$filter", "$id", "{id}", "$5", "${1}", "${name}"]
    assert variables.fill_json("json", [*texts, "$PARAM_ID"]) == [*texts, "$TOKEN"]
