"""Names the open days that a job gives up when it gets `repair: last`."""

from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.open_work.store import OpenWorkStore

NAMED = 20


def given_up_warnings(store: TaskStore, job_id: str, job: Job) -> list[str]:
    """Call it before the job is stored. Raises Unavailable."""
    if job.repair != "last":
        return []
    rows = OpenWorkStore(store).of_jobs([job_id], NAMED, all_reasons=True)
    days = [" ".join(work["days"]) or work["plannedAt"] for row in rows for work in row["work"] if work["dated"]]
    if not days:
        return []
    more = ", …" if rows[0]["count"] > len(days) else ""
    english = (
        "with `repair: last`, these open days count as done as soon as a newer run has succeeded: {}. "
        "Run them manually if they are still owed"
    )
    return [phrase("work.given-up", english, ", ".join(days) + more)]
