"""Converts between a task's `http` and the fields of "Call a URL" in the form."""

import json
from collections.abc import Mapping
from typing import Any

from common.domain.errors import InvalidJob
from common.features.stage5.jobs.parameter_values import typed_value
from common.text.decoding import trimmed, with_unix_lines
from common.text.syntax.json_reader import load_json
from common.text.syntax.values import BadSyntax
from stage5_ops.console.catalogue import Catalogue

_LONGEST_LINE = 60


def call_of_texts(sent: Mapping[str, str], words: Catalogue) -> dict[str, Any]:
    """Return `http`, which the job's model then checks. Raises InvalidJob, which quotes no value."""
    call: dict[str, Any] = {"url": trimmed(sent.get("url", ""))}
    if sent.get("method"):
        call["method"] = sent["method"]
    if headers := _headers(sent.get("header_lines", ""), words):
        call["headers"] = headers
    body = with_unix_lines(sent.get("body", ""))
    if trimmed(body) and sent.get("body_format") == "text":
        call["body"] = body
    elif trimmed(body):
        call["json"] = _parse_json(body, words("editor.no-json"))
    if expect := _expect(sent, words):
        call["expect"] = expect
    return call


def _expect(sent: Mapping[str, str], words: Catalogue) -> dict[str, Any]:
    expect = {}
    if status := trimmed(sent.get("expect_status", "")):
        expect["status"] = typed_value({"type": "integer"}, status)
    if answer := trimmed(sent.get("expect_json", "")):
        expect["json"] = _parse_json(answer, words("editor.no-expected-json"))
    if trimmed(text := with_unix_lines(sent.get("expect_text", ""))):
        expect["text"] = text
    return expect


def texts_of_call(call: Mapping[str, Any]) -> dict[str, str]:
    """Return the texts from which `call_of_texts` gets this call."""
    expect = call.get("expect", {})
    return {
        "url": call["url"],
        "method": call.get("method", ""),
        "header_lines": "\n".join(f"{name}: {value}" for name, value in call.get("headers", {}).items()),
        "body_format": "text" if "body" in call else "",
        "body": call.get("body") or _json_text(call.get("json")),
        "expect_status": str(expect.get("status", "")),
        "expect_json": _json_text(expect.get("json")),
        "expect_text": expect.get("text", ""),
    }


def _headers(text: str, words: Catalogue) -> dict[str, str]:
    headers: dict[str, str] = {}
    for line in filter(str.strip, text.splitlines()):
        name, colon, value = map(str.strip, line.partition(":"))
        if not colon or name in headers:
            raise InvalidJob(words("editor.no-header"))
        headers[name] = value
    return headers


def _parse_json(text: str, advice: str) -> Any:
    try:
        # The strict reader has its own type for numbers, which the YAML writer refuses.
        value = json.loads(json.dumps(load_json(text), allow_nan=False))
    except BadSyntax, ValueError:
        raise InvalidJob(advice) from None
    # In `http`, null means that the field is left out.
    if value is None:
        raise InvalidJob(advice)
    return value


def _json_text(value: object) -> str:
    if value is None:
        return ""
    line = json.dumps(value, ensure_ascii=False)
    return line if len(line) <= _LONGEST_LINE else json.dumps(value, ensure_ascii=False, indent=2)
