"""Notes for commands and pages about the revisions of jobs."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

from common.text.phrases import phrase

Read = Callable[[str], Mapping[str, Any] | None]
SEARCHED = 20
"""For how many steps of a workflow the job is looked up. Each takes a request."""
_RETRIED = ("FAILED", "CANCELLED")


def commit_text(commit: str) -> str:
    """Return the short form of a revision's `commit`."""
    short = commit[:8]
    return phrase("job.dirty-commit", "{} with uncommitted changes", short) if commit.endswith("-dirty") else short


def retried_runs(
    run: Mapping[str, Any], read_task: Read, read_steps: Read, statuses: tuple[str, ...] = _RETRIED
) -> Iterator[Mapping[str, Any]]:
    """Yield a run, and the steps and child runs that its retry would run.

    `run` is a task, or a workflow with its `steps`. `statuses` are those of the steps that count.
    """
    yield run
    for step in [step for step in run.get("steps", ()) if step["status"] in statuses][:SEARCHED]:
        task = next((task for task in step.get("tasks", ()) if task["status"] in statuses), step)
        inner = read_steps(task["child"]) if task.get("child") else task.get("taskId") and read_task(task["taskId"])
        if inner:
            yield from retried_runs(inner, read_task, read_steps)


def older_revision_notes(runs: Iterable[Mapping[str, Any]], read_job: Read) -> list[str]:
    """Return a note for each revision of these runs that is not the newest of its job."""
    runs = list(runs)
    of_jobs = [run for run in runs if run.get("job")]
    # Their steps get the newest revisions at the first turn.
    in_line = {run["workflowId"] for run in of_jobs if _has_not_begun_in_line(run, read_job)}
    revisions = [revision for run in runs if run.get("workflow") not in in_line for revision in _revisions_of(run)]
    english = "A retry of {} runs revision {}; the newest is {}. To use that one, start a new run."
    return [
        phrase("job.older-revision", english, job_id, revision, job["revision"])
        for job_id, revision in dict.fromkeys(revisions)
        if (job := read_job(job_id)) and job["revision"] > revision
    ]


def _revisions_of(run: Mapping[str, Any]) -> Iterator[tuple[str, int]]:
    if job := run.get("job"):
        yield job["jobId"], job["revision"]
    yield from run.get("childRevisions", {}).items()


def _has_not_begun_in_line(run: Mapping[str, Any], read_job: Read) -> bool:
    steps = run.get("steps")
    if not steps or run.get("parent") or run.get("decisions"):
        return False
    if any(step["startedAt"] or step.get("approval") == "expired" for step in steps):
        return False
    job = read_job(run["job"]["jobId"])
    if not job or "oneAtATime" in job:
        return bool(job and job["oneAtATime"])
    tasks = job.get("workflow", {}).get("tasks", {}).values()
    has_default = job.get("schedule") or any(task.get("onEach") for task in tasks)
    return bool(has_default) and job.get("schedule", {}).get("overlap") != "allow"
