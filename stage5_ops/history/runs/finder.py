"""Internal. RunFinder: finds the tasks of some jobs in the indexes of those jobs.

A search through all tasks would not do for a runner: its cursors would name foreign tasks, its empty pages would count
them, and a runner with few runs would wait for all of them to be read.
"""

from collections.abc import Iterator, Sequence

from common.domain.query import Query
from common.domain.workflows.expansion import task_id_of
from common.store.search import IndexEntry, TaskFinder
from common.store.tasks import TaskStore
from common.store.workflows import StoredWorkflow
from stage5_ops.base.job_keys import JobKeys
from stage5_ops.base.runs import RunRef
from stage5_ops.base.store.runs import read_workflows


class RunFinder(TaskFinder):
    """Sorts by the creation of each run, also if the query has statuses. Thread-safe; raises Unavailable."""

    def __init__(self, store: TaskStore, job_ids: Sequence[str]) -> None:
        super().__init__(store.redis, store.keys)
        self._store, self.job_ids = store, job_ids
        self._indexes = [JobKeys(store.keys).runs(one) for one in job_ids]

    def _sources(self, query: Query) -> list[str]:
        return self._indexes

    def _walk(self, query: Query, entry: IndexEntry | None, count: int) -> list[IndexEntry]:
        # The position can be in the middle of a workflow, so start with the first run of that millisecond.
        rising, size = query.oldest_first, count + 1
        start = entry and IndexEntry(entry.score, "" if rising else "~")
        while True:
            runs = super()._walk(query, start, size)
            last = len(runs) < size
            # Otherwise the final millisecond may have more runs, whose tasks sort between these.
            tasks = self._tasks(runs if last else [run for run in runs if run.score != runs[-1].score])
            found = sorted({at for at in tasks if not entry or (at > entry if rising else at < entry)})
            if last or len(found) >= count:
                return (found if rising else found[::-1])[:count]
            size *= 2

    def _tasks(self, runs: Sequence[IndexEntry]) -> Iterator[IndexEntry]:
        """Yield the tasks of runs."""
        members = [(run.score, RunRef.parse(run.task_id)) for run in runs]
        yield from (IndexEntry(score, run.id) for score, run in members if run.kind == "task")
        workflows = [(score, run.id) for score, run in members if run.kind == "workflow"]
        stored = read_workflows(self._store, [run_id for _, run_id in workflows], StoredWorkflow.names)
        for (score, run_id), workflow in zip(workflows, stored, strict=True):
            yield from (IndexEntry(score, task_id_of(run_id, name)) for name in workflow.names)
