"""Reads the last runs of a schedule without a job, which has no index of runs."""

from common.domain.task import Task
from common.features.queries.documents import task_document
from common.features.stage5.teams.indexes import Projects
from common.features.workflows.operations import workflow_document
from common.store.tasks import TaskStore
from stage5_ops.base.runs import Run, RunRef


def runs_in_history(store: TaskStore, schedule_id: str, entries: int, projects: Projects) -> list[Run]:
    """Return the runs that the newest entries of the schedule's history name. Raises Unavailable."""
    history = store.schedule_history(schedule_id, entries)
    refs = [RunRef.of(entry) for entry in reversed(history) if entry.get("outcome") == "fired"]
    own = store.run_scope(projects)
    runs = [
        Run.of(task_document(task))
        for task in store.get_many_or_errors([ref.id for ref in refs if ref.kind == "task"])
        if isinstance(task, Task) and (own is None or own.has(task))
    ]
    for stored in store.workflows([ref.id for ref in refs if ref.kind == "workflow"]):
        if stored and (own is None or own.has(stored)):
            steps = store.members(stored.only_steps())
            runs.append(Run.of(workflow_document(stored, steps, whole=False)))
    return runs
