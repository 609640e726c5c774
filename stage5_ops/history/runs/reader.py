"""RunReader: reads runs by their job or by reference, from Redis and the archive."""

import json
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any

from common.domain.batches import batches
from common.domain.errors import InvalidTask
from common.domain.ids import task_id_of
from common.domain.status import Status
from common.features.stage5.jobs.approval import WAITING
from common.features.stage5.jobs.approval_reports import has_open_request
from common.features.stage5.teams.indexes import Projects
from common.features.stage5.teams.stored_run import StoredRun
from common.features.workflows.dependencies import WorkflowTaskState, workflow_status
from common.redis_client.fields import Field
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from dts_client.param_texts import has_params
from stage5_ops.base.runs import Kind, Run, RunRef
from stage5_ops.base.store.runs import read_runs
from stage5_ops.base.store.tasks import StoredTask
from stage5_ops.history.archive.handle import source_of
from stage5_ops.history.archive.reading.source import ArchiveUnavailable
from stage5_ops.history.runs.archived import jobs_of_run, with_archived
from stage5_ops.history.runs.records import RunPage, RunQuery, decode_run
from stage5_ops.history.runs.store import numbered_run, projects_argument, read_json

RUNS_SHOWN = 10
BATCH = 200
"""How many jobs one script reads, because Redis serves no other client meanwhile."""
MAX_SCANNED = 1000
SCAN_SIZE = 200
"""How many runs of a job are read for one page with a filter, and how many of them at once."""


class RunReader:
    """Thread-safe; raises Unavailable. Writes nothing, so it works when the disk is full or replicas are away.

    While the archive is unavailable, a job shows the runs that Redis has, so that it can still be changed and run.
    With `projects`, it is for one call, and a job's runs end before the newest one that belongs to another project.
    """

    def __init__(self, store: TaskStore, projects: Projects = None) -> None:
        self._store, self._source = store, source_of(store)
        self._scope = store.run_scope(projects)

    def page(self, job_id: str, limit: int, cursor: str = "") -> RunPage:
        """Return up to `limit` runs of a job after `cursor`. Raises InvalidTask if the cursor is invalid.

        While the archive is unavailable, a page ends where Redis alone can't be sure, and the next one is an error.
        """
        time, _, member = cursor.partition(":")
        if cursor and not (time.isascii() and time.isdecimal() and member):
            raise InvalidTask(phrase("filter.cursor", "not a cursor: {}", repr(cursor[:100])))
        query = RunQuery("whole", limit, (time, member))
        live = self._in_redis([job_id], query)
        if not self._source:
            return live[job_id]
        try:
            return with_archived(self._source, live, query, self._scope)[job_id]
        except ArchiveUnavailable:
            border = self._source.border()
            if not (sure := [run for run in live[job_id].runs if live[job_id].place_of(run).score > border]):
                raise
            return RunPage(sure, str(live[job_id].place_of(sure[-1])))

    def page_with_params(self, job_id: str, params: Mapping[str, str], limit: int, cursor: str = "") -> RunPage:
        """Like `page`, but only the runs whose parameters have these values.

        It reads at most MAX_SCANNED runs, so a page can be short or empty, and still be followed by others.
        """
        found: list[Run] = []
        for _ in range(0, MAX_SCANNED, SCAN_SIZE):
            page = self.page(job_id, SCAN_SIZE, cursor)
            for run in page.runs:
                if has_params(run.params, params):
                    found.append(run)
                    if len(found) == limit:
                        return RunPage(found, page.cursor if run is page.runs[-1] else str(page.place_of(run)))
            cursor = page.cursor
            if not cursor:
                break
        return RunPage(found, cursor)

    def newest(self, job_ids: Sequence[str], *, whole: bool) -> list[Sequence[Run]]:
        """Return the newest runs of each job. `whole`: also how they were started."""
        pages = self._of_jobs(job_ids, RunQuery("whole" if whole else "brief", RUNS_SHOWN))
        return [pages[job_id].runs for job_id in job_ids]

    def unfinished(self, job_id: str) -> list[Run]:
        """Return all runs of a job that have not ended, newest first. The archive has no such runs."""
        runs, after = list[Run](), ("", "")
        while True:
            page = self._in_redis([job_id], RunQuery("open", BATCH, after))[job_id]
            runs += [run for run in page.runs if not run.status.final]
            if not page.cursor:
                return runs
            time, _, member = page.cursor.partition(":")
            after = time, member

    def last_ended(self, job_ids: Sequence[str]) -> list[Run]:
        """Return the newest ended run of each job that has one."""
        return [run for page in self._of_jobs(job_ids, RunQuery("ended", RUNS_SHOWN)).values() for run in page.runs]

    def missed(self, job_ids: Sequence[str]) -> dict[str, str]:
        """Return the time that each job's schedule has missed since its last result, if any."""
        pages = self._of_jobs(self.suspects(job_ids), RunQuery("ended", RUNS_SHOWN))
        return {job: page.missed for job, page in pages.items() if page.still_missed}

    def find(self, run_id: str) -> RunRef | None:
        """Return the task with this id, or else the workflow. Raises CorruptTask."""
        if self._store.get(run_id):
            return RunRef("task", run_id)
        return RunRef("workflow", run_id) if self._store.workflows([run_id])[0] else None

    def numbered(self, job_id: str, number: int) -> RunRef | None:
        """Return the run of a job with this number. Raises CorruptTask."""
        store = self._store
        ref = numbered_run(store, job_id, number)
        if ref is None and self._source and self._source.border():
            ref = self._source.ask(lambda database: database.numbered_run(job_id, number))
        if ref is None:
            return None
        # A later run may have reused its id.
        found = store.get(ref.id) if ref.kind == "task" else store.workflows([ref.id])[0]
        if found and self._scope and not self._scope.has(found):
            return None
        return ref if found and (job := found.job) and (job.job_id, job.number) == (job_id, number) else None

    def name_of(self, ref: RunRef) -> str:
        """Return `release#42`, or `release#42.build` for a step; '' if Redis has no number for it."""
        (run,) = read_runs(
            self._store, [ref], StoredTask.job_id, StoredTask.job_number_text, StoredTask.workflow_id, strict=False
        )
        if not run.job_number_text:
            return ""
        name, workflow_id = (
            f"{run.job_id}#{run.job_number_text}",
            run.workflow_id if isinstance(run, StoredTask) else "",
        )
        is_step = workflow_id and self.name_of(RunRef("workflow", workflow_id)) == name
        return name + ref.id.removeprefix(workflow_id) if is_step else name

    def get(self, ref: RunRef, fields: Mapping[str, str]) -> Run | None:
        """Return a run with its tasks, or None if it was deleted. Raises ValueError and CorruptTask if it is damaged.

        `fields` come from `read_runs`, and include `status` and `finishedAt`.
        """
        if ref.kind == "workflow":
            (stored,) = self._store.workflows([ref.id])
            tasks = {task_id_of(ref.id, task.name): task for task in self._store.members(stored)} if stored else {}
        elif (own := StoredTask(fields)).status:
            tasks = {ref.id: WorkflowTaskState("", Status(own.status), finished_at=own.finished_at)}
        else:
            tasks = {}
        if not (states := list(tasks.values())):
            return None
        status = states[0].status if ref.kind == "task" else workflow_status(states)
        finished = {StoredTask.finished_at.name: max(task.finished_at for task in states)}
        waits = has_open_request(fields) or any(task.approval == WAITING for task in states)
        run = replace(decode_run(ref, status, {**fields, **finished}), tasks=tasks, waits_for_approval=waits)
        return replace(run, warnings=stored.warnings(states)) if ref.kind == "workflow" and stored else run

    def origins(self, kind: Kind, ids: Sequence[str]) -> Sequence[StoredRun]:
        """Return when these runs were created, and in which project. A missing or damaged run has no fields."""
        refs = [RunRef(kind, run_id) for run_id in ids]
        runs = read_runs(self._store, refs, StoredRun.created_at, StoredRun.project_text, strict=False)
        found: dict[str, StoredRun] = dict(zip(ids, runs, strict=True))
        if self._source and (left := [run_id for run_id, run in found.items() if not run.created_at]):
            if kind == "task":
                found |= {task_id: StoredRun(row.fields) for task_id, row in self._source.newest(left).items()}
            else:
                found |= {stored.workflow_id: stored for stored in self._store.workflows(left) if stored}
        return [found[run_id] for run_id in ids]

    def fields(self, refs: Sequence[RunRef], *fields: Field[object]) -> list[StoredRun]:
        """Return at least these fields and the creation of each run. Unlike `origins`, it also looks behind stubs."""
        runs = read_runs(self._store, refs, StoredRun.created_at, StoredRun.is_stub, *fields, strict=False)
        found: dict[RunRef, StoredRun] = dict(zip(refs, runs, strict=True))
        if self._source and (left := [ref for ref, run in found.items() if run.is_stub or not run.created_at]):
            tasks = self._source.newest([ref.id for ref in left if ref.kind == "task"])
            found |= {RunRef("task", task_id): StoredRun(row.fields) for task_id, row in tasks.items()}
            workflows = self._store.workflows([ref.id for ref in left if ref.kind == "workflow"])
            found |= {RunRef("workflow", stored.workflow_id): stored for stored in workflows if stored}
        return [found[ref] for ref in refs]

    def foreign(self, kind: Kind, ids: Collection[str]) -> set[str]:
        """Return those of these ids that don't name a run of the reader's projects."""
        if (scope := self._scope) is None:
            return set()
        return {run_id for run_id, run in zip(ids, self.origins(kind, list(ids)), strict=True) if not scope.has(run)}

    def jobs_of(self, ref: RunRef) -> list[str]:
        """Return the job of a workflow, or those of a task and of its workflow.

        A damaged run has none, because an error would reveal to a runner that it exists.
        """
        if self.foreign(ref.kind, [ref.id]):
            return []
        if self._source:
            return jobs_of_run(self._store, self._source, ref)
        (run,) = read_runs(self._store, [ref], StoredTask.job_id, StoredTask.workflow_id, strict=False)
        workflow_id = run.workflow_id if isinstance(run, StoredTask) else ""
        outer = self.jobs_of(RunRef("workflow", workflow_id)) if workflow_id else []
        return [run.job_id, *outer] if run.job_id else outer

    def suspects(self, job_ids: Sequence[str]) -> list[str]:
        """Leave out jobs that have no run, or whose newest succeeded, unless their schedule has a problem."""
        store, well = self._store, dict[str, float]()
        for batch in batches(job_ids, BATCH):
            places = zip(batch, read_json(store, "last_successes", " ".join(batch)), strict=True)
            well |= {job: place for job, place in places if place is not False}
        if self._source and (border := self._source.border()):
            older = [job for job, place in well.items() if place <= border]
            with suppress(ArchiveUnavailable):
                newest = self._source.ask(lambda database: database.runs_of_jobs(older, 1)) if older else {}
                for job, rows in newest.items():
                    if rows and rows[0].status != Status.SUCCESS:
                        del well[job]
        return [job for job in job_ids if job not in well]

    def suspect_schedules(self, schedule_ids: Sequence[str]) -> list[str]:
        """Leave out the own schedules of jobs that have no result, or whose newest run succeeded.

        Those with a problem stay, as do all schedules that are not part of a job.
        """
        found: list[str] = []
        for batch in batches(schedule_ids, BATCH):
            found += read_json(self._store, "suspect_schedules", " ".join(batch))
        return found

    def _of_jobs(self, job_ids: Sequence[str], query: RunQuery) -> dict[str, RunPage]:
        live = self._in_redis(job_ids, query)
        with suppress(ArchiveUnavailable):
            return with_archived(self._source, live, query, self._scope) if self._source else live
        return live

    def _in_redis(self, job_ids: Sequence[str], query: RunQuery) -> dict[str, RunPage]:
        found, projects = list[Any](), projects_argument(self._scope)
        for batch in batches(job_ids, BATCH):
            found += read_json(self._store, "read_runs", query.count, *query.after, query.detail, projects, *batch)
        return {
            job_id: RunPage(
                [decode_found({**run, "job": job_id}) for run in page["runs"]],
                page["more"],
                page["trouble"],
                json.loads(page["moved"]),
                page["missed"],
            )
            for job_id, page in zip(job_ids, found, strict=True)
        }


def decode_found(found: Mapping[str, Any]) -> Run:
    """Decode a run in the answer of read_runs.lua."""
    ref = RunRef.parse(found["run"])
    if ref.kind == "task":
        return decode_run(ref, Status(found["tasks"][0][0]), found)
    tasks = [
        WorkflowTaskState("", Status(status), begun, how, lacks_machine=lacks)
        for status, how, begun, lacks in found["tasks"]
    ]
    return decode_run(ref, workflow_status(tasks), found)
