"""Recognises the scripts that "Call a URL" stored in 0.19.0 and 0.20.0, and proposes `http` for them."""

import ast
import hashlib
import json
import re
from collections.abc import Mapping
from contextlib import suppress
from copy import deepcopy
from typing import Any

from common.domain.errors import InvalidJob
from common.text.phrases import phrase
from common.text.syntax.call_variables import VARIABLE
from stage5_ops.automation.jobs.model import Job

_LITERAL = r"""('(?:[^'\\\n]|\\.)*+'|"(?:[^"\\\n]|\\.)*+")"""
_HEAD = re.compile("".join(f"{name} = {_LITERAL}\n" for name in ("URL", "METHOD", "HEADER_LINES", "BODY")))
_DIGEST = "bff32467134102f1bb9797465025742b2548fb465c2e9654d54d8018ffd54bb1"
"""The SHA-256 of the code after these four lines, without blanks at its end. Both releases wrote the same."""
_JSON = "application/json"
_FORM = "application/x-www-form-urlencoded"


def call_of_script(task: Mapping[str, Any]) -> dict[str, Any]:
    """Return the request of a task's script as `http`. It is empty for other tasks, and for a changed script."""
    script = str(task.get("content"))
    head = _HEAD.match(script)
    if task.get("type") != "PYTHON" or not head:
        return {}
    with suppress(SyntaxError, ValueError):
        if hashlib.sha256(script[head.end() :].rstrip().encode()).hexdigest() == _DIGEST:
            return _call(*map(ast.literal_eval, head.groups()))
    return {}


def _call(url: str, method: str, header_lines: str, body: str) -> dict[str, Any]:
    headers = {}
    if body:
        headers["Content-Type"] = _JSON if body.startswith(("{", "[")) else _FORM
    for line in filter(str.strip, header_lines.splitlines()):
        name, value = line.split(":", 1)
        # The script sent this spelling, and only the last of two equal names.
        headers[name.strip().title()] = value.strip()
    headers.pop("Content-Length", None)
    # As `json`, the body would get other blanks and digits, and {"from": "a"} would be a parameter.
    call = {"url": url, "method": method, "headers": headers, "body": body}
    return {name: value for name, value in call.items() if value}


def url_scripts(definition: Mapping[str, Any]) -> dict[str, dict[str, Any]]:
    """Return the tasks of a job that have such a script, by their paths, like `workflow.tasks.run`."""
    steps = (definition.get("workflow") or {}).get("tasks", {})
    tasks = {"task": definition.get("task") or {}} | {f"workflow.tasks.{name}": step for name, step in steps.items()}
    return {path: task for path, task in tasks.items() if call_of_script(task)}


def with_http(definition: Mapping[str, Any]) -> dict[str, Any]:
    """Return a copy of a job with `http` for each script. Raises InvalidJob if `http` can't send the same."""
    converted = deepcopy(dict(definition))
    for task in url_scripts(converted).values():
        task["http"] = call_of_script(task)
        if not _keeps_body(task["http"]):
            english = "the body does not fit its Content-Type, or dts can't encode variables for that type"
            raise InvalidJob(phrase("job.script-body", english))
        del task["type"], task["content"]
    Job.of_document(converted)
    return converted


def _keeps_body(call: Mapping[str, Any]) -> bool:
    """The script chose the encoding by the body's first character, and `http` chooses it by the Content-Type."""
    if "body" not in call:
        return True
    body = call["body"]
    content_type = call["headers"]["Content-Type"].partition(";")[0].strip().lower()
    if content_type.endswith(("/json", "+json")):
        with suppress(ValueError, RecursionError):
            json.loads(VARIABLE.sub("1", body))
            return True
        return False
    if not VARIABLE.search(body):
        return True
    return content_type.endswith(("/xml", "+xml", _FORM, "text/plain")) and not body.startswith(("{", "["))
