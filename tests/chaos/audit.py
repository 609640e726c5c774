"""Checks that the faults of a chaos run have neither lost nor doubled the audit entry of a task."""

from collections import Counter
from collections.abc import Iterator, Sequence

from common.features.audit.entry import AuditQuery
from common.store.tasks import TaskStore

HOLDS = "each task that was submitted through the API is in the audit log exactly once"


def audit_problems(store: TaskStore, task_ids: Sequence[str]) -> Iterator[str]:
    """Yield a problem for each of these tasks that does not have exactly one entry."""
    counts = Counter[str]()
    cursor = ""
    while True:
        entries, cursor = store.audit_page(AuditQuery(verb="task.submit"), 1000, cursor)
        counts.update(task_id for entry in entries for task_id in entry["ids"])
        if not cursor:
            break
    for task_id in task_ids:
        if counts[task_id] != 1:
            yield f"task {task_id} has {counts[task_id]} entries in the audit log"
