"""Warns of the runs that go on when a job is deleted, and says what becomes of its open work."""

from collections.abc import Mapping
from typing import Any

from common.features.schedules.unfinished import schedule_stop_warnings, unfinished_warnings
from common.text.phrases import phrase
from stage5_ops.automation.open_work.model import OpenWork, OpenWorkList
from stage5_ops.base.runs import Run


def job_stop_warnings(job: Mapping[str, Any], schedule: Mapping[str, Any] | None) -> list[str]:
    """Return the warnings about a job's last runs, and about the schedule with the job's id if that is its own."""
    runs = {run.ref.id: run.short_id for run in map(Run.of, job["runs"]) if not run.status.final}
    if not (schedule and schedule.get("ownedByJob")):
        return unfinished_warnings(job["jobId"], list(runs.values()))
    older = [run_id for run_id in schedule["running"] if run_id not in runs]
    return schedule_stop_warnings({**schedule, "running": [*runs.values(), *older]})


def lost_work_warnings(found: OpenWorkList | None) -> list[str]:
    """Return a warning that names the open work of a job that is being deleted."""
    warnings: list[str] = []
    for row in found["jobs"] if found else ():
        names = [_name_of(work) for work in row["work"]]
        if row["count"] > len(names):
            names.append(f"… ({row['count']:,})")
        if row["work"] and row["work"][0]["dated"]:
            english = (
                "the open days of {0} stay listed: {1}. To give them to a new job, write `formerly: {0}` in it. "
                "If they are no longer owed, close them with `dts job close {0}`"
            )
            warnings.append(phrase("repairs.kept-work", english, row["jobId"], ", ".join(names)))
        else:
            english = "removing {} also removes its open work: {}"
            warnings.append(phrase("repairs.lost-work", english, row["jobId"], ", ".join(names)))
    return warnings


def _name_of(work: OpenWork) -> str:
    """Return its run and its days. Work that was missed has no run."""
    run = [work["run"]["name"]] if work["run"] else []
    return " ".join([*run, *work["days"]]) or work["plannedAt"]
