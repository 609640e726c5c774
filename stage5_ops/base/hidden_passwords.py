"""What viewers get in place of the passwords that somebody has written into a task."""

import re
from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import Any

from common.domain.responses import Page
from common.domain.task import Task
from common.features.admission.hidden_values import FIELDS_WITH_PASSWORDS, password_variables
from common.features.schedules.summary import MAX_LISTED_COMMAND
from common.features.stage5.http_call import call_text
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.text.passwords import HIDDEN, hide_in_command, hide_in_field, hide_in_words, is_password, is_password_header

_DATA = frozenset({"args", "kwargs", "labels", "tags", "params", "returned", "notify"})
"""Fields in which a key like `env` is only a word."""
_MEMBER = re.compile(r'("([\w-]{1,100})"\s*:\s*")((?:\\.|[^"\\])*+)')


def without_passwords(value: Any, exempt: Collection[str] = (), project: str = DEFAULT_PROJECT) -> Any:
    """Return a copy of a task, a definition or another result of an operation, with *** for passwords at any depth.

    The objects of the projects in `exempt` keep theirs. One that names no project belongs to that around it.
    """
    if isinstance(value, Mapping):
        return _of_document(value, exempt, str(value.get("project") or project))
    if type(value) in (list, tuple):
        return type(value)(without_passwords(item, exempt, project) for item in value)
    if isinstance(value, Page):
        return replace(value, tasks=without_passwords(value.tasks, exempt))
    if isinstance(value, Task) and value.project not in exempt:
        fields = {name: getattr(value.spec, name) for name in FIELDS_WITH_PASSWORDS}
        return replace(value, spec=value.spec.model_copy(update=_of_task(fields, value.truncated)))
    return value


def _of_document(document: Mapping[str, Any], exempt: Collection[str], project: str) -> dict[str, Any]:
    shown = dict(document)
    fields = {name: document[name] for name in FIELDS_WITH_PASSWORDS if name in document}
    if fields and project not in exempt:
        cut = document.get("truncated")
        shown |= _of_task(fields, cut if isinstance(cut, list | tuple) else ())
    for name in document.keys() - fields.keys():
        value = document[name]
        # Lists of schedules have the `command`, and the `body` of a dead letter may be a task.
        if name == "command":
            shown[name] = value if project in exempt else _of_command(value)
        elif name == "body" and isinstance(value, str):
            shown[name] = _MEMBER.sub(_hidden_member, value)
        elif name == "tasks" and isinstance(value, Mapping):
            # These names are chosen by users.
            shown[name] = {step: without_passwords(task, exempt, project) for step, task in value.items()}
        elif name not in _DATA and not isinstance(value, str | int | float | None):
            shown[name] = without_passwords(value, exempt, project)
    # A request for approval repeats a call as text.
    if isinstance(shown.get("http"), Mapping) and shown.get("content"):
        shown["content"] = call_text(shown["http"])
    return _with_hidden_defaults(shown)


def _with_hidden_defaults(shown: dict[str, Any]) -> dict[str, Any]:
    """Hide each variable of a workflow's defaults that is hidden in a step, whose command shows it to be a password."""
    match shown:
        case {"defaults": {"env": dict(env)} as defaults, "tasks": dict(steps)}:
            variables = (variable for step in steps.values() for variable in step.get("env", {}).items())
            hidden = {name: text for name, text in variables if text == HIDDEN and name in env}
            return shown | {"defaults": {**defaults, "env": env | hidden}}
    return shown


def _of_task(fields: Mapping[str, Any], cut: Collection[str]) -> dict[str, Any]:
    """`cut` names the fields that a list has shortened."""
    shown = {name: _hidden((name,), value, cut=name in cut) for name, value in fields.items()}
    if (env := shown.get("env")) and isinstance(env, dict):
        # The missing part may use any variable as a password.
        is_unknown = "content" in cut or "http" in cut
        used = env.keys() if is_unknown else password_variables(fields.get("content"), fields.get("http"))
        env |= {name: HIDDEN for name, text in env.items() if name in used and text and isinstance(text, str)}
    return shown


def _of_command(command: Any) -> Any:
    if isinstance(command, str):
        return hide_in_command(command, cut=len(command) == MAX_LISTED_COMMAND)
    return _hidden(("content",), command, cut=False)


def _hidden(path: tuple[str, ...], value: Any, *, cut: bool) -> Any:
    if isinstance(value, Mapping):
        return {key: _hidden((*path, key), item, cut=cut) for key, item in value.items()}
    if isinstance(value, list):
        if path == ("content",) and all(isinstance(word, str) for word in value):
            return hide_in_words(value, cut=cut)
        return [_hidden((*path, str(at)), item, cut=cut) for at, item in enumerate(value)]
    return hide_in_field(path, value, cut=cut) if isinstance(value, str) else value


def _hidden_member(member: re.Match[str]) -> str:
    """Hide a text in JSON that may be invalid or cut."""
    before, name, text = member.groups()
    is_whole = is_password(name, text) or is_password_header(name, text)
    return before + (HIDDEN if is_whole else hide_in_field((name,), text, cut=member.end() == len(member.string)))
