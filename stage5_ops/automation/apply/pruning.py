"""Keeps --prune from removing a job whose successor would start without its days or its pause."""

from common.domain.errors import Rejected
from common.store.tasks import TaskStore
from stage5_ops.automation.open_work.keys import OPEN_LISTS
from stage5_ops.automation.open_work.record_store import RecordStore
from stage5_ops.automation.open_work.updates import Updates
from stage5_ops.automation.pause_records.store import PauseStore


def check_prunable(store: TaskStore, job_id: str) -> None:
    """Raise Rejected if a job has records of dated work, or a pause. Raises Unavailable."""
    updates = Updates(store)
    updates.catch_up([job_id])
    lists = [*OPEN_LISTS, "waiting", "settled"]
    if updates.rule(job_id).is_dated and any(RecordStore(store).counts([job_id], lists)):
        cause = "it has done or open days, and a job that replaces it would not know them"
    elif PauseStore(store).pauses(job_id):
        cause = "it has a pause, and a job that replaces it would not get that"
    else:
        return
    raise Rejected(
        f"{cause}. If you have renamed it, write `formerly: {job_id}` in the new job. "
        f"To remove it for good, run `dts job remove {job_id}`"
    )
