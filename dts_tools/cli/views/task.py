"""Formats a task as a row of a list, as details, or as a timeline."""

import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from common.domain.output import EXCERPT_HEAD, EXCERPT_TAIL
from common.domain.task_limits import UNPLACEABLE
from common.features.stage5.jobs.approval_reports import waits_for_approval
from common.features.stage5.jobs.revisions import commit_text
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.text.error_line import error_line
from common.text.formatting import shorten_value
from common.text.terminal import render_plain
from common.text.timestamps import seconds_between, to_seconds_or_none
from dts_client.checkpoints import read_progress
from dts_client.encoding import readable
from dts_tools.cli.api_task import AnyTask, json_of
from dts_tools.cli.views.progress import progress_cell
from dts_tools.cli.views.times import ago, format_duration
from dts_tools.output.console import Cell, on_terminal, status_cell

ROW = ("task id", "status", "name", "type", "attempt", "agent", "created", "took")
TIMELINE = ("when", "act", "from", "to", "attempt", "by", "more")


def state_cell(run: Mapping[str, Any]) -> Cell:
    """Return the state of a run, task or workflow for people. A pipe gets its status."""
    if waits_for_approval(run):
        return Cell("WAITING for approval", "yellow", plain=run["status"])
    if run.get("reason") == "SKIPPED":
        return Cell("SKIPPED", "dim", plain=run["status"])
    return status_cell(run["status"], run.get("warnings"))


def task_row(task: AnyTask, now: float) -> Sequence[Cell | str]:
    """Return the task as a row for the columns in `ROW`."""
    return (
        task.task_id,
        state_cell(json_of(task)),
        task.spec.name,
        task.spec.type,
        str(task.attempt),
        Cell("can't be placed", "yellow", plain=task.agent) if task.waiting.startswith(UNPLACEABLE) else task.agent,
        _time(task.created_at, now, exact=False),
        run_time(task, now),
    )


def task_table(tasks: Sequence[AnyTask], now: float) -> tuple[Sequence[str], list[Sequence[Cell | str]]]:
    """Return the columns and rows of a list. A terminal also gets different projects, and unfinished progress."""
    rows = [task_row(task, now) for task in tasks]
    if not on_terminal():
        return ROW, rows
    more: dict[str, Sequence[Cell | str]] = {}
    projects = [json_of(task).get("project", DEFAULT_PROJECT) for task in tasks]
    if len(set(projects)) > 1:
        more["project"] = projects
    if any(bars := [_unfinished_progress(task, now) for task in tasks]):
        more["progress"] = bars
    return (*ROW, *more), [(*row, *cells) for row, *cells in zip(rows, *more.values(), strict=True)]


def _unfinished_progress(task: AnyTask, now: float) -> Cell | str:
    return progress_cell(task.progress, now, short=True) if task.progress and task.status != "SUCCESS" else ""


def task_details(task: AnyTask, now: float) -> Iterator[tuple[str, Cell | str]]:
    """Yield the task's names and values, without empty ones."""
    document = readable(json_of(task))
    for name, value in document.items():
        filled = value is not False and value not in (None, "", [], {})
        unusual = {"when": bool(document.get("needs")), "backgroundEnded": bool(value), "warnings": False}
        unusual["project"] = value != DEFAULT_PROJECT
        if name == "returned" and value is not None:
            yield name, shorten_value(json.dumps(value, ensure_ascii=False))
        elif name == "exception" and value:
            # The error has its message, and the output its traceback.
            yield name, value["type"]
        elif name == "kwargs" and value:
            yield name, shorten_value(_text(value))
        elif name == "status":
            yield name, state_cell(document)
            yield from _status_details(task)
        elif name == "job" and value:
            yield from job_details(value)
        elif filled and unusual.get(name, True):
            yield name, _detail(name, value, now)


def _status_details(task: AnyTask) -> Iterator[tuple[str, str]]:
    yield from (("warning", warning.message) for warning in task.warnings)
    if cause := failure_cause(task):
        yield "cause", cause
    if task.unreachable_since:
        yield "note", "no agent reports on it; --explain says why, and how to end the wait"


def failure_cause(task: AnyTask) -> str:
    """Return the `error_line` of a failed task's output, unless the task's `error` has it."""
    if task.status != "FAILED" or not task.result or task.result.exception:
        return ""
    line = error_line(task.result.output)
    # A call of a URL prints its error as its last line.
    return "" if task.result.error.startswith(line) else line


def job_details(job: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield the names and values of the `job` of a task or workflow."""
    yield "job", job["jobId"]
    if job.get("number"):
        yield "run", f"{job['jobId']}#{job['number']}"
    if job.get("doneBy"):
        yield "doneBy", job["doneBy"]
    yield "revision", str(job["revision"])
    if job.get("commit"):
        yield "commit", commit_text(job["commit"])
    if job["params"]:
        yield "params", _text(job["params"])
    yield "startedBy", job["startedBy"]
    if origin := job.get("rerunOf"):
        yield "rerunOf", f"{origin['name']}, from {', '.join(origin['steps'])}"
    if approval := job.get("approval"):
        yield "approval", " by ".join(filter(None, (approval["state"], approval["decidedBy"])))


def run_time(task: AnyTask, now: float) -> Cell | str:
    """Return how long the latest attempt ran, or has run so far."""
    seconds = seconds_between(task.started_at, task.finished_at)
    if seconds is None and task.status == "RUNNING":
        begun = to_seconds_or_none(task.started_at)
        seconds = None if begun is None else now - begun
    return "" if seconds is None else Cell(format_duration(seconds), plain=f"{seconds:.3f}")


def history_rows(history: Sequence[Mapping[str, Any]]) -> Iterator[Sequence[Cell | str]]:
    """Yield the task's changes as rows for the columns in `TIMELINE`; on a terminal, times count from the first."""
    known = {"at", "verb", "from", "to", "attempt", "by"}
    first = str(history[0].get("at", "")) if history else ""
    for entry in history:
        at = str(entry.get("at", ""))
        since = seconds_between(first, at)
        more = " ".join(_member(name, value) for name, value in entry.items() if name not in known)
        yield (
            Cell(at if since is None else f"+{since:.3f} s", plain=at),
            str(entry.get("verb", "")),
            status_cell(str(entry.get("from", ""))),
            status_cell(str(entry.get("to", ""))),
            str(entry.get("attempt", "")),
            str(entry.get("by", "")),
            more,
        )


def _detail(name: str, value: Any, now: float) -> Cell | str:
    if name.endswith(("At", "Until", "Since")):
        return _time(value, now, exact=True)
    if name == "submitted":
        first = [*value["tasks"], *(f"workflow {workflow_id}" for workflow_id in value["workflows"])]
        more = value["count"] - len(first)
        return ", ".join(first) + (f" and {more:,} more" if more else "")
    if name == "progress" and (progress := read_progress(value)):
        return progress_cell(progress, now)
    if name == "result":
        return Cell(render_plain(_brief(value)), plain=_brief(value))
    return _text(value)


def _brief(output: str) -> str:
    """Return the output, or only its beginning and end if it is long."""
    left_out = len(output) - EXCERPT_HEAD - EXCERPT_TAIL
    if left_out <= 0:
        return output
    mark = f"\n... {left_out:,} characters left out; `dts logs` prints them ...\n"
    return output[:EXCERPT_HEAD] + mark + output[-EXCERPT_TAIL:]


def _member(name: str, value: Any) -> str:
    return f"({_proof(value)})" if name == "proof" and isinstance(value, dict) else f"{name}={_text(value)}"


def _proof(record: Mapping[str, Any]) -> str:
    """Describe how the processes of an attempt ended. Unexpected values are printed unchanged."""
    if record.get("by") == "not started":
        return "its command never began"
    words = ["all processes ended" if record.get("certain", True) else "NOT PROVED that all processes ended"]
    signals = record.get("signals")
    if isinstance(signals, list):
        words += [" to ".join(map(_text, sent)) for sent in signals if isinstance(sent, list)]
    if "seconds" in record:
        words.append(f"after {_text(record['seconds'])} s")
    if "afterKill" in record:
        words.append(f"{_text(record['afterKill'])} s after SIGKILL")
    return f"{', '.join(words)}; by {_text(record.get('by', ''))}"


def _time(stamp: str, now: float, *, exact: bool) -> Cell:
    relative = ago(stamp, now)
    return Cell(f"{stamp}  ({relative})" if exact else relative, plain=stamp)


def _text(value: object) -> str:
    if isinstance(value, str):
        return value
    return f"{value:.15g}" if isinstance(value, float) else json.dumps(value, ensure_ascii=False)
