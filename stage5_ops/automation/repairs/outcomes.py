"""Finds what a repair has left undone: the errors of its runs, its failed followers, and the rest of a backfill."""

from collections.abc import Sequence
from itertools import groupby

from common.store.tasks import TaskStore
from stage5_ops.automation.open_work.model import OpenWork
from stage5_ops.automation.open_work.store import OpenWorkStore
from stage5_ops.automation.repairs.causes import read_causes
from stage5_ops.automation.repairs.documents import RepairItem
from stage5_ops.automation.repairs.planning import work_document
from stage5_ops.automation.repairs.store import FailedFollowers, Item, Progress, range_of
from stage5_ops.history.runs.recent import Cause

MOST_FOLLOWERS_LISTED = 100
_NEEDS_NO_RUN = ("settled", "blocked")


def read_cause(store: TaskStore, item: Item) -> Cause | None:
    """Return how the run of an item has just failed, if that is known. Raises Unavailable."""
    works = OpenWorkStore(store).read([(item.job_id, item.work_id)])
    return next(iter(read_causes(store, works.values())), None)


def read_failed_followers(store: TaskStore, items: Sequence[Item], since: str) -> FailedFollowers:
    """Return the work of the items' followers that has failed since a repair began. Raises Unavailable.

    Work that is an item itself has its own state in the repair.
    """
    job_ids = sorted({job_id for item in items for job_id in item.followers})
    if not job_ids:
        return FailedFollowers()
    own = {(item.job_id, item.work_id) for item in items}
    open_work = (work for row in OpenWorkStore(store).of_jobs(job_ids) for work in row["work"])
    failed = [work for work in open_work if _has_failed(work, since) and (work["jobId"], work["workId"]) not in own]
    first = failed[:MOST_FOLLOWERS_LISTED]
    listed: list[RepairItem] = [
        {**work_document(Item.of(work, 0)), "state": "failed", "reason": None, "cause": cause}
        for work, cause in zip(first, read_causes(store, first), strict=True)
    ]
    return FailedFollowers(len(failed), listed)


def rest_of(items: Sequence[Item], progress: Sequence[Progress]) -> list[str]:
    """Return the ranges that an ended backfill has not done. No day between two of them must be repeated."""
    undone = {item.range_end for item, each in zip(items, progress, strict=True) if _is_undone(each)}
    groups = groupby(items, lambda item: item.range_end in undone)
    return [range_of(list(group)) for is_undone, group in groups if is_undone]


def _has_failed(work: OpenWork, since: str) -> bool:
    return work["reason"] == "failed" and work["run"] is not None and work["failedAt"] >= since


def _is_undone(progress: Progress) -> bool:
    if progress.state == "skipped" and progress.reason:
        return progress.reason["code"] not in _NEEDS_NO_RUN
    return progress.state != "succeeded"
