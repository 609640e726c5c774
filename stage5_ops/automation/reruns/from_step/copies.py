"""The ids of reruns: that of the first run with -2, -3 and so on, as for `dts retry --all`.

So a rerun keeps its scheduled time, and two requests at the same moment choose the same id, which only one can get.
"""

from collections.abc import Collection
from itertools import count
from typing import NamedTuple

from common.features.workflows.store import StoredWorkflow
from common.store.tasks import TaskStore
from stage5_ops.automation.jobs.formerly import heir_of

BATCH = 20


class Copies(NamedTuple):
    """The first run and its repetitions, oldest first, and the id for the next one."""

    runs: list[StoredWorkflow]
    next_id: str


def read_copies(store: TaskStore, run: StoredWorkflow, taken: Collection[str] = ()) -> Copies:
    """`taken` has ids that can't be used. Raises Unavailable."""
    first_id = run.workflow_id.rpartition("-")[0] if run.is_rerun else run.workflow_id
    found = list(filter(None, store.workflows([first_id])))
    last = 1
    for start in count(2, BATCH):
        ids = [f"{first_id}-{number}" for number in range(start, start + BATCH)]
        copies = store.workflows(ids)
        found += filter(None, copies)
        used = [start + at for at, copy in enumerate(copies) if copy or ids[at] in taken]
        last = max(used, default=last)
        if not used:
            break
    in_project = [copy for copy in found if copy.project == run.project]
    own = [copy for copy in in_project if _is_same_job(store, copy.job_id, run.job_id)]
    return Copies(own, f"{first_id}-{last + 1}")


def _is_same_job(store: TaskStore, job_id: str, other_id: str) -> bool:
    """A job may have been renamed between two of its runs."""
    return job_id == other_id or bool(job_id and other_id and heir_of(store, job_id) == heir_of(store, other_id))
