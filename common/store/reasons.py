"""Stores and reads the ids of the reasons in the histories of tasks and schedules (common.text.phrases).

An entry has `[id, *values]` beside the English text, so that the reason can be translated. A stored entry can
lack them. The parked tasks of one wait queue share a reason.
"""

import json
from typing import Any

from pydantic_core import to_json

from common.domain.errors import AlreadyDone, InvalidTask, QueueFull
from common.text.phrases import Phrase, decode_phrase, decode_phrases, encode_phrases, id_of, phrase, values_of


def encode_placement_reason_id(why: str) -> bytes:
    """Return what is needed to translate the reason why a task got its agent: a message id and its values, as JSON.

    `why` is the scheduler's whole explanation, formatted from a template. The template's first value is the reason.
    The result is empty if `why` is plain text, or if the reason has no message id.
    """
    template_values = values_of(why)
    if not template_values:
        return b""
    reason = template_values[0]
    if not id_of(reason):
        return b""
    _english, *id_and_values = reason.encoded()
    return to_json(id_and_values)


def encode_wait_reason(why: str) -> str:
    """Convert the reason why the tasks of a wait queue wait to JSON. Its field names are those of a task's hash."""
    if not why:
        return ""
    return json.dumps({"waiting": why, "waitingIds": encode_phrases(values_of(why))})


def decode_wait_reason(stored: str | bytes | None) -> dict[str, str]:
    """Return the fields from `encode_wait_reason`. There are none if the reason is missing or invalid."""
    try:
        fields = json.loads(stored or "")
        return {name: str(fields[name]) for name in ("waiting", "waitingIds")}
    except ValueError, KeyError, TypeError:
        return {}


def decode_entry(text: str | bytes) -> dict[str, Any]:
    """Read one event of a task's or schedule's history from its JSON.

    A text that is stored with a message id becomes a Phrase: a str that can be translated.
    """
    entry: dict[str, Any] = json.loads(text)
    # "reason" is the cause of the event.
    if "reasonId" in entry:
        entry["reason"] = decode_phrase([entry["reason"], *entry.pop("reasonId")])
    # "why" explains the scheduler's choice of an agent: a sentence ("because"), and the agents that it compared.
    if "whyId" in entry:
        placement = entry["why"]
        placement["because"] = decode_phrase([placement["because"], *entry.pop("whyId")])
        # A load like "3/4 busy 50%" is stored without a message id, to save space. Add the id here.
        placement["candidates"] = {agent: translatable_load(load) for agent, load in placement["candidates"].items()}
    return entry


def translatable_load(load: str) -> str:
    """Return the load of an agent, like "3/4" or "3/4 busy 50%". The second form becomes a Phrase with an id."""
    tasks, *busy_words = load.split()
    if not busy_words:
        return load
    percent = busy_words[-1]
    return Phrase(load, "load", tasks, percent)


def decode_quota_reason(encoded: str) -> str:
    """Read the reason with which a script refuses tasks for a quota (automation/projects/scripts/quotas.lua)."""
    return decode_phrases(encoded)[0]


def decode_refusal(answer: str, encoded: str = "") -> str:
    """Read the reason that a script has added to its answer for a new run, if any. Raises AlreadyDone."""
    if encoded and answer == "CONFLICT":
        raise AlreadyDone(decode_phrases(encoded)[0])
    return decode_quota_reason(encoded) if encoded else ""


def raise_if_refused(answer: str | list[str]) -> str:
    """Return a script's answer unchanged, unless it is a refusal.

    Raises QueueFull if a quota is reached. Raises InvalidTask if a retried task would be skipped, because another task
    of the same workflow step has stopped that step, or if the retry can't repeat undone work. Raises AlreadyDone if
    its job has `once`.
    """
    # A refusal is [kind, detail]. The detail is the id of that other task, or describes the quota.
    if not isinstance(answer, list):
        return answer
    kind = answer[0]
    detail = answer[1]
    if kind == "STOPPED":
        english = "it would be skipped, because {0} has stopped its step. Retry the whole run, or: `dts retry {0}`"
        raise InvalidTask(phrase("flow.stopped", english, detail))
    if kind == "UNDONE":
        english = (
            "{} was undone, and a retry can't repeat it, because its result comes from an earlier run. "
            "Start from that step with `dts retry RUN --from STEP`, or start a new run"
        )
        raise InvalidTask(phrase("flow.undone-copy", english, detail))
    raise QueueFull(decode_refusal(kind, detail))
