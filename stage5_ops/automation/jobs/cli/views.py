"""Formats jobs, their parameters and their runs for the terminal and for pipes."""

import json
import shlex
from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from common.features.schedules.summary import timeouts_of
from common.features.stage5.jobs.revisions import commit_text
from dts_client.param_texts import as_text
from dts_tools.cli.views.effective import timeouts_text, zone_text
from dts_tools.cli.views.task import state_cell
from dts_tools.cli.views.times import ago, format_duration
from dts_tools.output.console import Cell, print_table
from stage5_ops.automation.jobs.documents import BriefJobDocument, JobDocument, JobScheduleDocument, zone_of
from stage5_ops.automation.pause_records.terminal import state_text
from stage5_ops.automation.pause_records.texts import hides_time
from stage5_ops.base.runs import Run

if TYPE_CHECKING:
    from stage5_ops.automation.jobs.parameters import Parameter

Row = Sequence[Cell | str]
JOB_COLUMNS = ("job", "last run", "when", "next", "revision", "source", "description")
RUN_COLUMNS = ("run", "status", "created", "took", "by", "revision", "parameters")
REVISION_COLUMNS = ("revision", "when", "by", "commit")


def job_row(job: BriefJobDocument, now: float) -> Row:
    """Return a job as a row under JOB_COLUMNS."""
    last = job["runs"][0] if job["runs"] else {"status": "", "createdAt": ""}
    status = state_cell(last)
    return (
        job["jobId"],
        Cell("stuck", "bold red", plain=last["status"]) if "stuck" in job else status,
        _time(last["createdAt"] or "", now),
        _next(job, now),
        str(job["revision"]),
        job.get("source") or "",
        about_job(job),
    )


def about_job(job: Mapping[str, Any]) -> str:
    """Return the title and the description of a job as one text."""
    return ": ".join(filter(None, [job.get("title"), job.get("description")]))


def job_details(job: JobDocument, now: float, commit: str = "") -> Iterator[tuple[str, Cell | str]]:
    """Yield the names and values of a job, without empty ones and without its definition."""
    zone = zone_of(job)
    details: dict[str, Cell | str | None] = {
        "jobId": job["jobId"],
        "title": job.get("title"),
        "description": job["description"],
        "kind": job["kind"],
        "revision": str(job["revision"]),
        "commit": _commit(commit),
        "updatedAt": job.get("updatedAt") and _time(job["updatedAt"], now),
        "updatedBy": job.get("updatedBy"),
        "source": job.get("source"),
        "approval": _approval(job),
        "zone": zone and Cell(zone_text(zone), plain=zone),
        "timeLimit": timeouts_text(timeouts_of(job)),
        "next": _next_with_local_time(job, now),
        "schedules": "; ".join(_schedule_text(schedule, now) for schedule in job.get("schedules") or ()),
        "pauses": _pauses(job),
        "lastSkip": "{at}, after {after}: {reason}".format_map(job["lastSkip"]) if "lastSkip" in job else None,
        "stuck": job.get("stuck") and Cell(job["stuck"], "bold red"),
        "trouble": (trouble := job.get("trouble")) and Cell(trouble, "red"),
    }
    return ((name, value) for name, value in details.items() if value)


def _approval(job: JobDocument) -> str:
    """Return what needs an approval in a run of the job."""
    tasks = (job.get("workflow") or {}).get("tasks", {})
    rules = {"each run": job.get("approval")} | {name: task.get("approval") for name, task in tasks.items()}
    roles = {name: rule.get("role", "operator") for name, rule in rules.items() if rule is not None}
    return "; ".join(f"{name} by another {role}" for name, role in roles.items())


def parameter_row(name: str, parameter: Parameter) -> Row:
    """Return a parameter as a row for a pipe. Only a required one has nothing as its default."""
    default = "" if parameter.required else shlex.quote(as_text(parameter.default))
    return "param", name, default, takes(parameter), parameter.description


def parameter_text(parameter: Parameter) -> str:
    """Return the description of a parameter, what it takes, and its default."""
    default = "required" if parameter.required else f"default: {shlex.quote(as_text(parameter.default))}"
    if parameter.optional and parameter.default is None:
        default = "optional"
    return "\n".join(filter(None, [parameter.title, parameter.description, f"{takes(parameter)}; {default}"]))


def takes(parameter: Parameter) -> str:
    """Return the values that a parameter takes, in words, with all of its choices."""
    many = "any" if parameter.type == "list" else "one"
    return f"{many} of {', '.join(parameter.choices)}" if parameter.choices else parameter.takes


def print_runs(runs: Sequence[Run], now: float) -> None:
    """Print runs as a table."""
    rows = (_run_row(run, now) for run in runs)
    print_table(RUN_COLUMNS, rows, elastic=["parameters"], optional=["created", "took", "by", "revision"])


def _run_row(run: Run, now: float) -> Row:
    """Return a run as a row under RUN_COLUMNS."""
    seconds, status = run.seconds, state_cell(run.brief())
    values = " ".join(f"{name}={shlex.quote(as_text(value))}" for name, value in run.params.items())
    return (
        Cell(run.short_id, plain=run.ref.id),
        Cell(f"{status.text} (late)", "yellow", plain=run.status) if run.late else status,
        _time(run.created_at, now),
        "" if seconds is None else Cell(format_duration(seconds), plain=f"{seconds:.3f}"),
        run.started_by,
        str(run.revision or ""),
        Cell("(no longer stored)" if run.deleted else values, plain=json.dumps(run.params, ensure_ascii=False)),
    )


def run_document(run: Run) -> dict[str, object]:
    """Return a run as JSON, with the names of the API. `runId` is there for tasks and workflows alike."""
    job = {"jobId": run.job_id, "revision": run.revision, "params": run.params, "startedBy": run.started_by}
    head = {
        "runId": run.ref.id,
        **run.ref.document(),
        "status": run.status,
        "job": job | {"number": run.number or None},
    }
    return {**head, **run.brief(), "createdAt": run.created_at}


def revision_row(revision: Mapping[str, Any], now: float) -> Row:
    """Return a revision as a row under REVISION_COLUMNS."""
    commit = _commit(revision.get("commit") or "")
    return str(revision["revision"]), _time(revision["updatedAt"], now), revision.get("updatedBy") or "", commit


def _commit(commit: str) -> Cell | str:
    return commit and Cell(commit_text(commit), plain=commit)


def _pauses(job: Mapping[str, Any]) -> str:
    return "; ".join(f"{state_text(pause)} (pause {pause['pauseId']})" for pause in job.get("pauses", ()))


def _schedule_text(schedule: JobScheduleDocument, now: float) -> str:
    states = ["paused"] if schedule["paused"] else []
    if schedule["next"]:
        states.append(f"next {ago(schedule['next']['utc'], now)}")
    return f"{schedule['scheduleId']} ({', '.join(states) or 'no next run'})"


def _next_run(job: Mapping[str, Any]) -> dict[str, str] | None:
    following: dict[str, str] | None = job.get("nextRun", job.get("next"))
    return following


def _is_paused(job: Mapping[str, Any]) -> bool:
    pauses = job.get("pauses", ())
    following = _next_run(job)
    if any(pause["state"] == "active" for pause in pauses) or (following and hides_time(pauses, following["utc"])):
        return True
    if "nextRun" in job:
        return not following and any(schedule["paused"] for schedule in job["schedules"] or [job])
    return bool(job.get("paused"))


def _next(job: Mapping[str, Any], now: float) -> Cell | str:
    if _is_paused(job):
        return Cell("paused", "yellow")
    return _time(following["utc"], now) if (following := _next_run(job)) else ""


def _next_with_local_time(job: Mapping[str, Any], now: float) -> Cell | str:
    if _is_paused(job) or not (following := _next_run(job)):
        return _next(job, now)
    return Cell(f"{ago(following['utc'], now)}, at {following['local']}", plain=following["utc"])


def _time(stamp: str, now: float) -> Cell:
    return Cell(ago(stamp, now), plain=stamp)
