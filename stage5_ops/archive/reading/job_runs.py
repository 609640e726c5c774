"""Internal. Reads the runs of jobs from Redis and the archive."""

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

from common.domain.status import Status
from common.domain.versions import LATE_AFTER
from common.service.operations import Document
from common.store.search import IndexEntry, entry_of
from common.store.tasks import TaskStore
from common.store.workflows import StoredWorkflow
from stage5_ops.archive.reading.source import ArchiveUnavailable
from stage5_ops.archive.reading.tasks import TaskReads
from stage5_ops.archive.sql.records import ArchivedRun, TaskKey, stamp_ms
from stage5_ops.jobs.history import Detail, JobHistory

if TYPE_CHECKING:
    from stage5_ops.archive.sql.database import ArchiveDatabase


def job_history(store: TaskStore) -> JobHistory:
    """Return the JobHistory that reads all places of this store."""
    return ArchivedJobHistory(store) if isinstance(store, TaskReads) else JobHistory(store)


class ArchivedJobHistory(JobHistory):
    """While the archive is away, a job shows the runs that Redis has, so that it can still be changed and run.

    A page of its runs then ends where Redis alone can't be sure, and the next one is an error.
    """

    def __init__(self, store: TaskReads) -> None:
        super().__init__(store)
        self._source = store.source

    def _page(self, job_id: str, limit: int, after: Sequence[str]) -> Document:
        found = super()._read([job_id], "whole", limit, after)
        try:
            return self._with_archived([job_id], found, "whole", limit, after)[0]
        except ArchiveUnavailable:
            border = self._source.border()
            if not (sure := [run for run in found[0]["runs"] if _place(run).score > border]):
                raise
            return {"runs": sure, "more": str(_place(sure[-1]))}

    def _read(self, job_ids: Sequence[str], detail: Detail, count: int, after: Sequence[str] = ("", "")) -> list[Any]:
        found = super()._read(job_ids, detail, count, after)
        try:
            return self._with_archived(job_ids, found, detail, count, after)
        except ArchiveUnavailable:
            return found

    def _with_archived(
        self, job_ids: Sequence[str], found: list[Document], detail: Detail, count: int, after: Sequence[str]
    ) -> list[Document]:
        """Add the archive's runs to the answers of read_runs.lua."""
        border, answers = self._source.border(), dict(zip(job_ids, found, strict=True))
        lacking = {job: one for job, one in answers.items() if border and not _suffices(one, detail, border)}
        may_be_late = bool(lacking) and detail == "brief" and LATE_AFTER in self._store.used_features()
        before = (min(int(after[0][:20]), 2**62), after[1]) if after[1] else None

        def read(database: "ArchiveDatabase") -> dict[str, Document]:
            rows = database.runs_of_jobs(list(lacking), count + 1, before)
            merged = {job: _merged(one, rows[job], detail, count) for job, one in lacking.items()}
            if detail == "whole" or may_be_late:
                archived = [run for one in merged.values() for run in one["runs"] if "key" in run]
                _add_details(database, archived, with_causes=detail == "whole")
            return merged

        answers |= self._source.ask(read) if lacking else {}
        return [answers[job] for job in job_ids]


def _suffices(live: Document, detail: Detail, border: float) -> bool:
    """Return whether all runs that were asked for are newer than those that have left Redis."""
    if detail == "ended" and live["runs"]:
        return _place(live["runs"][0]).score > border
    return bool(live["more"]) and entry_of(live["more"]).score > border


def _merged(live: Document, rows: Sequence[ArchivedRun], detail: Detail, count: int) -> Document:
    runs = {IndexEntry(row.created_ms, row.run): _run(row) for row in rows}
    runs |= {_place(run): run for run in live["runs"] if "deleted" not in run}
    end = entry_of(live["more"]) if live["more"] else None
    places = sorted((at for at in runs if end is None or at >= end), reverse=True)
    end = places[count - 1] if len(places) > count else end
    found = [runs[at] for at in places[:count]]
    if all(run.get("open") for run in found):
        # The result of a run that the archive has deleted, too.
        found += [run for run in live["runs"] if "deleted" in run]
    if detail == "ended":
        found = [run for run in found if not run.get("open")][:1]
    return live | {"runs": found, "more": str(end or "")}


def _run(row: ArchivedRun) -> Document:
    """Return a run as read_runs.lua does, without its details."""
    times = {"createdAt": row.created_ms, "startedAt": row.started_ms, "finishedAt": row.finished_ms}
    run = {"run": row.run, "key": TaskKey(row.run.partition(":")[2], row.created_ms), "tasks": [[row.status, "", True]]}
    return run | {name: _stamp(ms) for name, ms in times.items() if ms}


def _add_details(database: "ArchiveDatabase", runs: Sequence[Document], *, with_causes: bool) -> None:
    """Add the revision and the parameters of each run, and whether it was late. `with_causes`: why workflows failed."""
    workflows = database.workflows_by_key([run["key"] for run in runs if run["run"].startswith("workflow:")])
    members = {
        key: [TaskKey(task_id, key.created_ms) for task_id in StoredWorkflow(dict(row.fields)).task_ids]
        for key, row in workflows.items()
    }
    explained = [run for run in runs if with_causes and run["tasks"][0][0] != Status.SUCCESS]
    failed = [key for run in explained for key in members.get(run["key"], ())]
    tasks = database.tasks([*(run["key"] for run in runs if run["key"] not in workflows), *failed], with_outputs=False)
    for run in runs:
        key = run["key"]
        if key in workflows:
            fields = workflows[key].fields
            own = (tasks[one] for one in members[key] if one in tasks)
            cause = next((task.fields for task in own if task.status == Status.FAILED), {})
        else:
            cause = fields = tasks[key].fields if key in tasks else {}
        run["job"] = [fields.get(name) for name in ("jobRevision", "jobParams", "jobStartedBy")]
        run["late"] = fields.get("late")
        run["reason"], run["exitCode"] = cause.get("reason"), cause.get("exitCode")


def _place(run: Document) -> IndexEntry:
    return IndexEntry(stamp_ms(run.get("createdAt")), run["run"])


def _stamp(ms: int) -> str:
    return f"{datetime.fromtimestamp(ms // 1000, UTC):%Y-%m-%dT%H:%M:%S}.{ms % 1000:03}Z"
