"""Converts between a job's `hook` and the fields of its form in the console."""

import re
from collections.abc import Iterable, Mapping
from typing import Any

from common.text.decoding import with_unix_lines
from stage5_ops.automation.jobs.model import Job
from stage5_ops.console.catalogue import Catalogue
from stage5_ops.console.refusals import InvalidField

POINTER = "pointer-"
"""The field for a parameter has this prefix before its name."""


def texts_of_hook(hook: Mapping[str, Any]) -> dict[str, str]:
    """Return the texts with which the form opens."""
    texts = {POINTER + name: pointer for name, pointer in hook.get("params", {}).items()}
    texts["secret"] = hook.get("secret", "")
    texts["events"] = ", ".join(hook.get("events") or ())
    texts["only"] = _conditions_text(hook.get("only", {}))
    return texts


def sent_texts(form: Mapping[str, str]) -> dict[str, str]:
    """Return the texts of a sent form, under the names that `texts_of_hook` uses."""
    names = ["secret", "events", "only", *(name for name in form if name.startswith(POINTER))]
    return {name: with_unix_lines(form.get(name, "")) for name in names}


def hook_of_texts(
    sent: Mapping[str, str], stored: Mapping[str, Any], parameters: Iterable[str], words: Catalogue
) -> dict[str, Any]:
    """Return the hook without its secret. The job's model then checks it. Raises InvalidField."""
    pointers = {name: sent.get(POINTER + name, "").strip() for name in parameters}
    events = [event.strip() for event in re.split("[,，]", sent.get("events", ""))]
    conditions = sent.get("only", "")
    # Lines can't express every value, like one that ends with a space. So untouched conditions stay as they are.
    is_untouched = conditions == _conditions_text(stored.get("only", {}))
    hook = {
        "events": [event for event in events if event],
        "only": stored.get("only") if is_untouched else _conditions(conditions, words),
        "params": {name: pointer for name, pointer in pointers.items() if pointer},
    }
    return {name: value for name, value in hook.items() if value}


def check_pointers(sent: Mapping[str, str], job: Job, words: Catalogue) -> None:
    """Raise InvalidField if the field of a parameter has no JSON pointer. That of an optional one may be empty."""
    for name, parameter in job.params.items():
        pointer = sent.get(POINTER + name, "").strip()
        is_needed = pointer or parameter.required
        if is_needed and not pointer.startswith("/"):
            raise InvalidField(words("hook.no-pointer", name=name), POINTER + name)


def _conditions(text: str, words: Catalogue) -> dict[str, str | list[str]]:
    found: dict[str, list[str]] = {}
    for line in filter(str.strip, text.split("\n")):
        pointer, sign, value = map(str.strip, line.partition("="))
        if not (pointer.startswith("/") and sign):
            raise InvalidField(words("hook.no-condition"), "only")
        found.setdefault(pointer, []).append(value)
    return {pointer: values if len(values) > 1 else values[0] for pointer, values in found.items()}


def _conditions_text(only: Mapping[str, str | list[str]]) -> str:
    lines = []
    for pointer, values in only.items():
        lines += [f"{pointer} = {value}" for value in ([values] if isinstance(values, str) else values)]
    return "\n".join(lines)
