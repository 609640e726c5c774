"""The fields of a task as texts: how the form to submit a task reads and writes them, and how pages show them.

A field of a task that is not listed here is shown and typed as JSON.
"""

import json
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from common.domain.errors import InvalidTask
from common.domain.task import Submission, TaskSpec
from common.domain.task_limits import CALL
from common.features.notifications.urls import hide_urls
from common.text.decoding import trimmed, with_unix_lines
from common.text.formatting import shorten_value
from common.text.pairs import parse_pairs
from common.text.phrases import id_of, phrase, values_of
from common.text.syntax.json_reader import load_json
from common.text.syntax.values import BadSyntax, DuplicateKey
from dts_client.encoding import readable
from stage5_ops.console.catalogue import Catalogue
from stage5_ops.console.setting_rows import setting_row
from stage5_ops.console.typed_durations import field_text, typed_seconds


def _pairs(text: str) -> dict[str, str]:
    pairs = parse_pairs(text)
    for name, sign, _ in pairs:
        if not sign:
            raise InvalidTask(phrase("form.pair", "{} is not key:value", repr(name)))
    return _unique((name, value) for name, _, value in pairs)


def _unique(pairs: Iterable[tuple[str, str]]) -> dict[str, str]:
    found: dict[str, str] = {}
    for name, value in pairs:
        if found.setdefault(name, value) != value:
            raise InvalidTask(
                phrase("form.twice", "{} is given twice, with different values; remove one", repr(name[:100]))
            )
    return found


def _lines(text: str) -> dict[str, str]:
    """Parse lines of `NAME=value`, or a JSON object. Values may contain spaces."""
    if text.lstrip().startswith("{"):
        found = _json(text)
        if isinstance(found, dict):
            return found
    pairs = []
    for line in filter(str.strip, text.splitlines()):
        name, sign, value = line.partition("=")
        if not sign:
            raise InvalidTask(phrase("form.variable", "{} is not NAME=value", repr(line[:100])))
        pairs.append((name.strip(), value))
    return _unique(pairs)


def _words(text: str) -> list[str]:
    return re.findall(r"[^\s,，、]+", text)


def _count(text: str) -> int:
    if not (text.isascii() and text.isdigit() and len(text) < 16):
        raise InvalidTask(phrase("form.count", "{} is not a whole number", repr(text[:100])))
    return int(text)


def _bytes(text: str) -> int | str:
    return int(text) if text.isascii() and text.isdigit() else text


def _counts(text: str) -> dict[str, int]:
    return {name: _count(value) for name, value in _pairs(text).items()}


def _json(text: str) -> Any:
    try:
        return load_json(text)
    except DuplicateKey as error:
        raise InvalidTask(str(error)) from None
    except BadSyntax as error:
        raise InvalidTask(phrase("form.json", "is not JSON: {}", str(error))) from None


def _receivers(text: str) -> Any:
    """JSON, or one URL."""
    return _json(text) if text.startswith(("{", "[", '"')) else {"url": text}


def _command(text: str) -> str | list[str]:
    """A command or script, or a JSON list of texts: a command without a shell."""
    if text.lstrip().startswith('["'):
        try:
            found = load_json(text)
        except BadSyntax:
            return with_unix_lines(text)
        if isinstance(found, list):
            return found
    return with_unix_lines(text)


def _as_pairs(value: Mapping[str, Any]) -> str:
    return ", ".join(f"{name}:{item}" for name, item in value.items())


def _as_lines(value: Mapping[str, str]) -> str:
    plain = not any("\n" in item or "\r" in item for item in value.values())
    return "\n".join(f"{name}={item}" for name, item in value.items()) if plain else _as_json(value)


def _as_json(value: object) -> str:
    return json.dumps(value, ensure_ascii=False)


def _as_text(value: object) -> str:
    return f"{value:g}" if isinstance(value, float) and value < 1e6 else str(value)


def _as_command(value: Any) -> str:
    return value if isinstance(value, str) else _as_json(value)


@dataclass(frozen=True, slots=True)
class Field:
    """A field of a task. Its label is the text `field.<name>`."""

    name: str
    group: str
    """The part of the form that has it."""
    read: Callable[[str], Any] = str
    """Parse what a user typed. Raises InvalidTask."""
    write: Callable[[Any], str] = _as_text
    """Return the text from which `read` gets this value."""
    hint: str = ""
    """An example in the empty field."""
    choices: Sequence[str] = ()
    exact: bool = False
    """Whether spaces around the text belong to the value."""
    seconds: bool = False
    kind: str = "line"
    """"line", or "text" for several lines."""


def _switch(name: str, off: str, on: str) -> Field:
    """Return a field that is true or false. Other texts than its two choices are left for the model to refuse."""
    values = {off: False, on: True}
    return Field(name, "environment", lambda text: values.get(text, text), (off, on).__getitem__, choices=(off, on))


GROUPS = ("main", "retries", "start", "place", "limits", "environment", "output")
"""The parts of the form. All but the first are folded."""
_LISTED = (
    Field("content", "main", _command, _as_command, exact=True, kind="text"),
    Field("http", "main", _json, _as_json, hint='{"url": "https://example.com/jobs"}', kind="text"),
    Field("name", "main", hint="task"),
    Field("type", "main", hint="SHELL"),
    Field("tags", "main", _pairs, _as_pairs, hint="team:blue night:yes"),
    Field("timeout", "retries", typed_seconds, field_text, hint="1h", seconds=True),
    Field("retries", "retries", _count, hint="0"),
    Field("retryOn", "retries", _words, " ".join, hint="OSError"),
    Field("retryDelay", "retries", typed_seconds, field_text, hint="1s", seconds=True),
    Field("maxRetryDelay", "retries", typed_seconds, field_text, hint="–", seconds=True),
    Field("backoff", "retries", choices=("exponential", "fixed")),
    Field("onAgentLost", "retries", choices=("requeue", "fail", "wait")),
    Field("maxLost", "retries", _count, hint="–"),
    Field("priority", "start", _count, hint="4"),
    Field("delay", "start", typed_seconds, field_text, hint="0s", seconds=True),
    Field("startWithin", "start", typed_seconds, field_text, hint="–", seconds=True),
    Field("lateAfter", "start", typed_seconds, field_text, hint="–", seconds=True),
    Field("startAt", "start", hint="2026-11-07 03:00"),
    Field("startBy", "start", hint="2026-11-07 05:00"),
    Field("needs", "start", _words, " ".join, hint="–"),
    Field("when", "start", choices=("success", "failure", "always")),
    Field("labels", "place", _pairs, _as_pairs, hint="gpu:yes"),
    Field("strategy", "place", hint="least-load"),
    Field("memory", "limits", _bytes, hint="512MiB"),
    Field("processes", "limits", _count, hint="–"),
    Field("limits", "limits", _counts, _as_pairs, hint="database:2"),
    Field("rates", "limits", _pairs, _as_pairs, hint="bank:10/m"),
    Field("cwd", "environment", hint="/srv/app"),
    Field("user", "environment", hint="postgres"),
    _switch("sandbox", "as-agent", "sandbox"),
    _switch("submits", "no-token", "submits"),
    _switch("reuse", "own", "worker"),
    Field("dependencies", "environment", choices=("installed", "inline", "project")),
    Field("files", "environment", hint="–"),
    Field("args", "environment", _json, _as_json, hint='["--all", "a b"]'),
    Field("kwargs", "environment", _json, _as_json, hint='{"currency": "EUR"}'),
    Field("encoded", "environment", _json, _as_json, hint="–"),
    Field("env", "environment", _lines, _as_lines, hint="NAME=value", exact=True, kind="text"),
    Field("secrets", "environment", _lines, _as_lines, hint="PGPASSWORD=reports-db", kind="text"),
    Field("secretFiles", "environment", _lines, _as_lines, hint="KEY_FILE=deploy-key", kind="text"),
    Field("scriptEncoding", "environment", hint="utf-8"),
    Field("outputEncoding", "output", hint="utf-8"),
    Field("returns", "output", choices=("nothing", "json", "text", "lines")),
    Field("outputLimit", "output", _bytes, hint="8388608"),
    Field("notify", "output", _receivers, _as_json, hint='{"url": "https://example.com/hook"}'),
)
_KNOWN = {field.name for field in _LISTED}
_MODEL = {field.alias or name: (name, field) for name, field in TaskSpec.model_fields.items()}
FIELDS = (*_LISTED, *(Field(name, "output", _json, _as_json) for name in _MODEL if name not in _KNOWN))
"""All fields of a task."""
BY_NAME = {field.name: field for field in FIELDS}
_USUAL = {name: field.get_default(call_default_factory=True) for name, (_, field) in _MODEL.items()}


def form_values(task: Mapping[str, Any]) -> dict[str, str]:
    """Return the texts of a form that submits the same task again. Only its times are left out."""
    changed = {name: value for name, value in _changed(task).items() if name not in ("startAt", "startBy")}
    return {field.name: field.write(changed[field.name]) for field in FIELDS if field.name in changed}


def settings_of(task: Mapping[str, Any], words: Catalogue) -> list[tuple[str, str]]:
    """Return labels and values of the settings that differ from their defaults, except for command and files."""
    # For all roles, because they share rendered pages.
    known = hide_urls(_changed(readable(task)))
    shown = [
        field for field in FIELDS if field.name in known and field.name not in ("content", "http", "name", "files")
    ]
    if "needs" in known and task.get("workflow"):
        known["needs"] = [need.removeprefix(f"{task['workflow']}.") for need in known["needs"]]
    if "kwargs" in known:
        known["kwargs"] = shorten_value(_as_json(known["kwargs"]))
    return [setting_row(field.name, known[field.name], words) for field in shown]


def label_of(field: Field, words: Catalogue) -> str:
    """Return the name of a field in the user's language."""
    return words.get(f"field.{field.name}", field.name)


def submission_of(given: Mapping[str, str], request_id: str) -> tuple[Submission | None, dict[str, str]]:
    """Return the task in a form, or what is wrong with its fields: name -> error. '' is the form as a whole."""
    values, wrong = dict[str, Any](), dict[str, str]()
    for field in FIELDS:
        text = given.get(field.name, "")
        if not trimmed(text):
            continue
        try:
            values[_MODEL[field.name][0]] = field.read(text if field.exact else trimmed(text))
        except InvalidTask as error:
            wrong[field.name] = str(error)
    if not trimmed(given.get("content", "") + given.get("http", "")):
        wrong["content"] = phrase("form.content", "enter a command or script")
    if not wrong:
        try:
            return Submission.of(**values, **({"request_id": request_id} if request_id else {})), {}
        except InvalidTask as error:
            wrong[""] = str(error)
    # Check each field by itself, so that its error can be shown beside it.
    valid = _valid_task_like(values)
    alone = {_alias(name): _error({**valid, name: value}) for name, value in values.items() if name != "when"}
    if "dependencies" in values:
        # It is valid only together with these.
        script = {name: value for name, value in values.items() if name in ("type", "content", "dependencies", "files")}
        other_error = alone.get("content", "empty") or alone.get("type") or alone.get("files")
        alone["dependencies"] = "" if other_error else _error(script)
    single = {name: error for name, error in alone.items() if error}
    return None, ({name: error for name, error in wrong.items() if name} | single) or wrong


def _valid_task_like(values: Mapping[str, Any]) -> dict[str, Any]:
    if "http" in values:
        return {"http": {"url": "https://example.com"}, "kwargs": values.get("kwargs", {})}
    return {"content": "a:b", "type": CALL} if values.get("type") == CALL else {"content": "true"}


def _alias(name: str) -> str:
    return TaskSpec.model_fields[name].alias or name


def _error(values: Mapping[str, Any]) -> str:
    try:
        Submission.of(**values)
    except InvalidTask as error:
        message = str(error)
        # The name of the field is left out, because the error is shown beside it.
        return str(values_of(message)[-1]) if id_of(message) == "in-field" else message.partition(": ")[2] or message
    return ""


def _changed(task: Mapping[str, Any]) -> dict[str, Any]:
    return {name: task[name] for name, usual in _USUAL.items() if name in task and task[name] not in (usual, None)}
