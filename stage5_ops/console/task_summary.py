"""Sentences about a task: its state, why an attempt failed, and what happened to it."""

import re
from collections.abc import Mapping, Sequence
from typing import Any

from markupsafe import Markup

from common.domain.result import Reason
from common.features.queries.answers import TaskDocument
from common.text.error_line import error_line
from common.text.timestamps import seconds_between, to_seconds_or_none
from stage5_ops.base.runs import shown_state
from stage5_ops.console.catalogue import Catalogue
from stage5_ops.console.formats import format_duration, format_elapsed, format_output
from stage5_ops.console.names import caller_name
from stage5_ops.console.translation import translated


def headline(task: TaskDocument, attempts: Sequence[Mapping[str, Any]], now: float, words: Catalogue) -> Markup:
    """Return the sentence about a task's state, like "Failed: exit code 75 after 84 ms on agent-2, attempt 3 of 3"."""

    def say(text_id: str, **values: object) -> Markup:
        text = Markup(words.get(text_id, text_id))  # noqa: S704  it is one of our texts; its values are escaped
        return text.format_map({name: format_output(value) for name, value in values.items()})

    last = attempts[-1] if attempts else {}
    shown = "PENDING" if task["status"] == "PENDING" else shown_state(task)
    how = say(f"headline.{shown}", reason=reason(task, words), agent=task["agent"] or "–")
    if task["status"] == "PENDING":
        after = say("headline.after", reason=reason(task, words)) if task["reason"] else ""
        why = say("headline.why", why=translated(task["waiting"], words)) if task["waiting"] else ""
        return (
            say("headline.waits", how=how, took=format_elapsed(to_seconds_or_none(task["updatedAt"]), now, words))
            + after
            + why
        )
    if task["status"] in ("SCHEDULED", "DISPATCHED") or not last.get("startedAt"):
        return how
    if task["status"] == "RUNNING" or not last["endedAt"]:
        took: str = format_elapsed(to_seconds_or_none(last["startedAt"]), now, words)
    else:
        took = format_duration(seconds_between(last["startedAt"], last["endedAt"]), words)
    ran = "headline.runs" if task["status"] == "RUNNING" else "headline.ran"
    return say(ran, how=how, took=took, agent=last["agent"] or "–") + _which(task, words)


def _which(task: TaskDocument, words: Catalogue) -> str:
    number, most = task["attempt"], task["retries"] + 1
    if number <= most and most > 1:
        return words("headline.of", n=number, most=most)
    return words("headline.attempt", n=number) if number > 1 else ""


def reason(said: Mapping[str, Any], words: Catalogue) -> str:
    """Return why a task or an attempt failed, in a few words."""
    name = said.get("reason") or ""
    if name == "EXIT_CODE" and said.get("http"):
        # The exit code of dts' own program means nothing to the reader. Its error begins with the answer's status.
        status = re.match(r"HTTP [345]\d\d", said.get("error") or "")
        return status[0] if status else words("reason.call")
    if name == "EXIT_CODE" and said.get("exitCode") is not None:
        return words("reason.EXIT_CODE", code=said["exitCode"])
    if name == "EXECUTOR_ERROR" and (said.get("workflowId") or ("agent" in said and not said["agent"])):
        # A step with items or a child run that has failed is stored with this reason too.
        return words("runpage.task-failed")
    return words.get(f"reason.{name}", str(name))


def detail(task: TaskDocument, quoted: str = "") -> str:
    """Return the error message of a task, unless it only repeats the exit code or a warning.

    `quoted` is the line of its output that the page's headline shows. If that line is the exception of a function, only
    the advice at the end of the message is returned.
    """
    error: str = task["error"] or ""
    if (raised := task.get("exception")) and quoted.startswith(raised["type"]):
        return error.rpartition("; the output has the traceback")[2].removeprefix(". ")
    repeated = [
        f"exit code {task['exitCode']}",
        *(f"warning: {warning['message']}" for warning in task.get("warnings", ())),
    ]
    if task.get("http") and task["status"] == "FAILED":
        repeated.append(quoted if task.get("workflowId") else task_error_line(task))
    return "" if error in repeated else error


def has_vague_reason(task: Mapping[str, Any]) -> bool:
    """Return whether a task's error line says more than its reason. After a timeout, it is only the last output."""
    return task.get("reason") in (Reason.EXIT_CODE, Reason.SPAWN_ERROR)


def task_error_line(task: Mapping[str, Any]) -> str:
    """Return the line of a task's output that names its error."""
    return error_line(task["result"] or "")


def event(entry: Mapping[str, Any], words: Catalogue) -> str:
    """Return an entry of a task's history as a sentence."""
    verb, after = entry.get("verb"), entry.get("to")
    if verb == "cancel" and entry.get("from") == after:
        verb = "cancelling"
    elif verb == "retry" and "progress" in entry.get("was", ()):
        verb = "retry-afresh"
    ends = f".{after}" if verb in ("report", "requeue", "judge", "resolve") else ""
    # A scheduler ends a task whose workflow was rejected while it waited for others.
    by = entry.get("decidedBy") or entry.get("by")
    values = {"by": caller_name(by, words) or "–", "agent": entry.get("agent") or "–", "reason": reason(entry, words)}
    text = words.get(f"event.{verb}{ends}")
    return text.format_map(values) if text else f"{verb}: {entry.get('from')} → {after}"
