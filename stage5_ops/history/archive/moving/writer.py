"""Writes queued tasks to the archive: the output, then the rows, then a mark in Redis."""

import logging
from collections.abc import Sequence

from common.domain.errors import BadSetting, Unavailable
from common.process.failpoints import failpoint
from stage5_ops.history.archive.moving.link import BATCH, Link, workflow_records
from stage5_ops.history.archive.moving.snapshot import Snapshot, pack_logs
from stage5_ops.history.archive.objects import DamagedObject, MissingObject
from stage5_ops.history.archive.sql.records import ArchivedTask, ArchivedWorkflow

log = logging.getLogger("dts.archiver")

BATCH_BYTES = 4 * 2**20
SHORT_LOG = 65_536
"""Logs up to this length are read together with their tasks."""
FAILED_AGAIN_MS = 60_000


class QueueWriter:
    """For one thread. Any step may be interrupted and repeated, also by several task-managers at once."""

    def __init__(self, link: Link) -> None:
        self._link = link
        self._skip, self._limit = 0, BATCH
        self._reported: set[str] = set()
        self.held_up = False
        """Whether tasks were skipped since it last began with the oldest."""

    def write_batch(self) -> tuple[int, bool]:
        """Archive some tasks. Returns how many, and whether more wait. Raises Unavailable.

        A server may refuse only some tasks, for example those with long output. So after an error it goes on with
        single tasks, and skips those that fail until it has reached the end of the queue.
        """
        found = self._link.call("read_queue", self._skip, self._limit, BATCH_BYTES, SHORT_LOG)
        now, more, answers, workflows = found or (0, 0, (), ())
        self.held_up = self._skip > 0
        try:
            marked = self._write(answers, workflow_records(workflows, now)) if answers else 0
        except Unavailable:
            self._skip, self._limit = (self._skip + (self._limit == 1) if more else 0), 1
            raise
        self._skip, self._limit = (self._skip if more else 0), min(BATCH, 4 * self._limit)
        return marked, bool(more)

    def _write(self, answers: Sequence[Sequence[str]], workflows: Sequence[ArchivedWorkflow]) -> int:
        failpoint("archive-read")
        problems = {task_id: problem for task_id, _, problem, *_ in answers if problem}
        problems |= self._store_or_divide([Snapshot.parse(answer) for answer in answers if not answer[2]], workflows)
        marks = [text for task_id, revision, *_ in answers for text in (task_id, revision, problems.get(task_id, ""))]
        marked = self._link.call("mark", FAILED_AGAIN_MS, *marks)
        failpoint("archive-marked")
        for task_id in problems.keys() - self._reported:
            self._reported.add(task_id)
            log.error("task %s can't be archived, and stays in Redis: %s", task_id, problems[task_id])
        return int(marked or 0)

    def _store_or_divide(self, tasks: Sequence[Snapshot], workflows: Sequence[ArchivedWorkflow]) -> dict[str, str]:
        """Store the tasks, except those whose data causes an error. Returns these errors by id."""
        try:
            self._store(tasks, workflows)
        # Another program may have written anything into a task, and one task must not block the others.
        except Exception as error:
            if isinstance(error, Unavailable | BadSetting) and not isinstance(error, MissingObject | DamagedObject):
                raise
            if len(tasks) == 1:
                return {tasks[0].key.task_id: f"{type(error).__name__}: {error}"[:300]}
            half = len(tasks) // 2
            return self._store_or_divide(tasks[:half], workflows) | self._store_or_divide(tasks[half:], workflows)
        return {}

    def _store(self, tasks: Sequence[Snapshot], workflows: Sequence[ArchivedWorkflow]) -> None:
        if not tasks:
            return
        archive, partial = self._link.archive, [task.key for task in tasks if task.partial]
        stored = archive.tables.tasks(partial) if partial else {}
        rows: list[ArchivedTask] = []
        objects: dict[str, bytes] = {}
        for task in tasks:
            outputs = []
            for output, own in pack_logs(self._link, task, stored.get(task.key)):
                outputs.append(output)
                objects |= own
                if own and sum(map(len, objects.values())) > BATCH_BYTES:
                    archive.objects.put_many(objects)
                    objects = {}
            if row := task.row(stored.get(task.key), outputs):
                rows.append(row)
        if objects:
            archive.objects.put_many(objects)
        failpoint("archive-output-written")
        named = {task.marked.workflow_id for task in tasks}
        archive.tables.store(rows, [workflow for workflow in workflows if workflow.workflow_id in named])
        failpoint("archive-rows-written")
