"""RunFinder: finds the tasks of some jobs in the indexes of those jobs.

A search through all tasks would not do for a runner: its cursors would name foreign tasks, its empty pages would count
them, and a runner with few runs would wait for all of them to be read.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from common.domain.ids import task_id_of
from common.domain.query import Query
from common.domain.responses import Page
from common.features.queries.search import IndexEntry, TaskFinder
from common.features.stage5.teams.indexes import RunScope, scope_of, with_scope
from common.features.stage5.teams.names import Names
from common.features.stage5.teams.stored_run import StoredRun
from common.features.workflows.store import StoredWorkflow
from common.store.tasks import TaskStore
from common.text.name_patterns import matches
from stage5_ops.base.job_keys import JobKeys
from stage5_ops.base.runs import RunRef
from stage5_ops.base.store.runs import read_runs, read_workflows
from stage5_ops.history.runs.store import all_job_ids


def find_in_runs(store: TaskStore, query: Query, patterns: Sequence[str], limit: int, cursor: str) -> Page:
    """Like TaskStore.find, among the runs of the jobs that match the patterns."""
    scope = scope_of(query)
    ids = Names(store, frozenset(scope.since) if scope else None).among(all_job_ids(store))
    ids = [job for job in ids if matches(patterns, job) and matches(query.jobs or ["*"], job)]
    # The indexes have chosen the jobs. A task in the workflow of one of them can be a run of any job.
    return store.find(replace(query, jobs=("*",)), limit, cursor, RunFinder(store, ids))


class RunFinder(TaskFinder):
    """Sorts by the creation of each run, also if the query has statuses. Thread-safe; raises Unavailable."""

    def __init__(self, store: TaskStore, job_ids: Sequence[str]) -> None:
        super().__init__(store.redis, store.keys)
        self._store, self.job_ids = store, job_ids
        self._indexes = [JobKeys(store.keys).runs(job_id) for job_id in job_ids]

    def _sources(self, query: Query) -> list[str]:
        return self._indexes

    def _walk(self, query: Query, entry: IndexEntry | None, count: int) -> list[IndexEntry]:
        # The position can be in the middle of a workflow, so start with the first run of that millisecond.
        rising, size = query.oldest_first, count + 1
        start = entry and IndexEntry(entry.score, "" if rising else "~")
        while True:
            runs = super()._walk(with_scope(query, None), start, size)
            last = len(runs) < size
            # Otherwise the final millisecond may have more runs, whose tasks sort between these.
            runs = runs if last else [run for run in runs if run.score != runs[-1].score]
            tasks = self._tasks(self._within(runs, scope_of(query)))
            found = sorted({at for at in tasks if not entry or (at > entry if rising else at < entry)})
            if last or len(found) >= count:
                return (found if rising else found[::-1])[:count]
            size *= 2

    def _within(self, runs: Sequence[IndexEntry], scope: RunScope | None) -> Sequence[IndexEntry]:
        """Leave out the runs from a time when their job belonged to another project."""
        if scope is None:
            return runs
        refs = [RunRef.parse(run.task_id) for run in runs]
        stored = read_runs(self._store, refs, StoredRun.created_at, StoredRun.project_text, strict=False)
        return [run for run, origin in zip(runs, stored, strict=True) if scope.has(origin)]

    def _tasks(self, runs: Sequence[IndexEntry]) -> Iterator[IndexEntry]:
        """Yield the tasks of runs."""
        members = [(run.score, RunRef.parse(run.task_id)) for run in runs]
        yield from (IndexEntry(score, run.id) for score, run in members if run.kind == "task")
        workflows = [(score, run.id) for score, run in members if run.kind == "workflow"]
        stored = read_workflows(self._store, [run_id for _, run_id in workflows], StoredWorkflow.names)
        for (score, run_id), workflow in zip(workflows, stored, strict=True):
            yield from (IndexEntry(score, task_id_of(run_id, name)) for name in workflow.names)
