"""Fills the form for a job from a stored job, and finds the fields that the form would lose."""

import json
import re
from collections.abc import Iterator, Mapping
from typing import Any

from common.domain.errors import InvalidJob
from common.features.queries.overview import AGENT_LABEL
from common.features.stage5.jobs.periods import WORDS
from dts_client.param_texts import as_text
from stage5_ops.automation.jobs.console.draft import NEW
from stage5_ops.automation.jobs.console.editing.times import DEFAULTS, texts_of_times
from stage5_ops.automation.jobs.console.editing.url_call import texts_of_call
from stage5_ops.automation.jobs.console.new_job import TICKED, TYPES, JobForm
from stage5_ops.automation.jobs.documents import JobDocument
from stage5_ops.automation.jobs.model import Job
from stage5_ops.console.catalogue import Catalogue
from stage5_ops.console.typed_durations import field_text

_TEXT_AREAS = ("command", "secrets", "cron", "header_lines", "body", "expect_json", "expect_text", "notify")
_CONVERTED = (".timeout", ".startWithin", ".notify", ".lateAfter", ".from", ".until", ".jitter", ".workday")
"""The form writes these fields differently than they are stored."""


def filled_form(stored: JobDocument, words: Catalogue) -> JobForm | str:
    """Return the form if saving it untouched gives the same job. Otherwise, return the reason why it needs YAML."""
    try:
        job = Job.of_document(stored)
    except InvalidJob:
        return words("editor.only-yaml")
    if len(job.tasks) > 1:
        return words("editor.several-steps")
    document = job.document()
    # A browser changes these characters.
    texts = {name: re.sub("\0" if name in _TEXT_AREAS else "[\0\r\n]", "", text) for name, text in _texts(document)}
    form = JobForm(DEFAULTS | texts, words, stored["jobId"], str(stored.get("revision", NEW)))
    try:
        _, again = form.draft.parse(words)
    except InvalidJob:
        lost = [path for path in _differences(document, form.document) if not path.endswith(_CONVERTED)]
    else:
        if again.digest() == job.digest() and not form.errors:
            return form
        lost = list(_differences(document, again.document()))
    return words("editor.lost", fields=", ".join(lost[:10])) if lost else words("editor.only-yaml")


def _differences(stored: Mapping[str, Any], written: Mapping[str, Any], prefix: str = "") -> Iterator[str]:
    """Yield the paths of the stored fields that are missing or different in the written job."""
    for name, value in stored.items():
        if isinstance(value, dict) and isinstance(written.get(name), dict):
            yield from _differences(value, written[name], f"{prefix}{name}.")
        elif value != written.get(name):
            yield prefix + name


def _texts(job: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield the names and texts of the form's fields that come closest to a job with one task."""
    runs = job.get("task") or job["workflow"]
    ((step, task),) = runs.get("tasks", {"": runs}).items()
    yield "step", step
    yield "title", job.get("title", "")
    yield "description", job.get("description", "")
    yield "repair", job.get("repair", "")
    yield "hook", json.dumps(job["hook"]) if "hook" in job else ""
    yield "once", ", ".join(job.get("once", ()))
    yield from _work(task).items()
    for name in ("timeout", "startWithin"):
        yield name, field_text(task[name]) if name in task else ""
    yield "retries", as_text(task.get("retries"))
    yield "secrets", "\n".join(map("=".join, task.get("secrets", {}).items()))
    yield from _placement(task).items()
    if "schedule" in job:
        yield from texts_of_times(job["schedule"]).items()
    else:
        yield "timezone", job.get("timezone", "")
    for row, (name, parameter) in enumerate(job.get("params", {}).items()):
        yield f"name-{row}", name
        yield f"type-{row}", parameter["type"] if parameter["type"] in TYPES else "text"
        yield f"choices-{row}", ", ".join(parameter.get("choices", ()))
        default = as_text(parameter.get("default"))
        is_relative = parameter["type"] == "date" and default in WORDS["date"]
        yield f"day-{row}" if is_relative else f"default-{row}", default
    notify = job.get("schedule", runs).get("notify", [])
    receivers = notify if isinstance(notify, list) else [notify]
    yield "notify", " ".join(receiver.get("url", "") for receiver in receivers)
    if any("succeeded" in receiver.get("on", ()) for receiver in receivers):
        yield "successes", "on"


def _placement(task: Mapping[str, Any]) -> dict[str, str]:
    each, labels = task.get("onEach"), task.get("labels", {})
    if isinstance(each, list):
        return {"where": "named"} | {TICKED + machine: "on" for machine in each}
    if not each and isinstance(labels.get(AGENT_LABEL), str):
        return {"where": "named", TICKED + labels[AGENT_LABEL]: "on"}
    label = next((f":{name}={value}" for name, value in labels.items() if isinstance(value, str)), "")
    return {"where": f"each{label}" if each else label and f"one{label}"}


def _work(task: Mapping[str, Any]) -> dict[str, str]:
    if "http" in task:
        return texts_of_call(task["http"]) | {"start": "url"}
    texts = {"command": as_text(task.get("content")), "cwd": task.get("cwd", "")}
    return texts | {"start": "python"} if task.get("type") == "PYTHON" else texts
