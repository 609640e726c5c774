"""Says what becomes of the runs and the open work of a job that is deleted."""

from collections.abc import Mapping, Sequence
from typing import Any

from common.domain.errors import DtsError
from common.features.schedules.unfinished import schedule_stop_warnings, unfinished_warnings
from common.text.phrases import phrase
from stage5_ops.automation.jobs.documents import JobRemoval
from stage5_ops.automation.jobs.operations import StoreJobs
from stage5_ops.automation.open_work.model import OpenWork, OpenWorkList
from stage5_ops.base.runs import Run, RunRef


def actual_removal(jobs: StoreJobs, job_id: str, preview: JobRemoval) -> JobRemoval:
    """Correct the preview of a removal once the job is deleted, because a waiting run may have started in between."""
    if not preview["cancelledRuns"]:
        return preview
    try:
        continuing = jobs.affected_job_runs(job_id)["continuingRuns"]
    except DtsError:
        # The job is deleted, so the request must not fail any more.
        return preview
    started = {RunRef.of(run) for run in continuing}
    cancelled = [run for run in preview["cancelledRuns"] if RunRef.of(run) not in started]
    return {**preview, "cancelledRuns": cancelled, "continuingRuns": continuing}


def job_stop_warnings(job_id: str, removal: Mapping[str, Any], schedule: Mapping[str, Any] | None) -> list[str]:
    """Return what a JobRemoval does to the runs of a job, and to the times that wait in the job's own schedule."""
    warnings = unfinished_warnings(job_id, _short_ids(removal.get("continuingRuns", ())))
    if cancelled := _short_ids(removal.get("cancelledRuns", ())):
        english = "this cancels the runs of {} that have not started: {} in all, from {} on"
        warnings.append(phrase("job.cancels-waiting", english, job_id, len(cancelled), cancelled[-1]))
    if removal.get("endsPlannedWork"):
        english = "this ends the backfill or repair of {}: its remaining runs will not start"
        warnings.append(phrase("job.ends-planned", english, job_id))
    return warnings + dropped_time_warnings(schedule)


def dropped_time_warnings(schedule: Mapping[str, Any] | None) -> list[str]:
    """Return a warning if the schedule is a job's own, and has due times for which it has not created runs yet."""
    if not (schedule and schedule.get("ownedByJob")):
        return []
    return schedule_stop_warnings({**schedule, "running": []})


def _short_ids(runs: Sequence[Mapping[str, Any]]) -> list[str]:
    return [Run.of(run).short_id for run in runs]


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
