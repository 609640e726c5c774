"""Brings archived tasks back into Redis."""

from collections.abc import Iterable, Mapping, Sequence

from common.domain.batches import batches
from common.domain.errors import Unavailable
from common.domain.status import Answer
from common.process.failpoints import failpoint
from common.text.timestamps import to_ms_or_zero
from stage5_ops.base.runs import RunRef
from stage5_ops.base.store.tasks import StoredTask, read_tasks
from stage5_ops.history.archive.keys import NEEDED_BY
from stage5_ops.history.archive.moving.followers import Found, TaskGraph
from stage5_ops.history.archive.moving.link import BATCH, Link
from stage5_ops.history.archive.sql.records import ArchivedTask, ArchivedWorkflow, TaskKey

TRIES = 5


class Restorer:
    """Thread-safe; raises Unavailable. It uses the archive only if Redis lacks something."""

    def __init__(self, link: Link) -> None:
        self._link = link

    def bring_back(self, task_ids: Sequence[str], *, for_retry: bool = False) -> bool:
        """Make these tasks whole in Redis, in one step, each with its whole workflow. They stay ended and archived.

        Only the items of `forEach` follow in batches. If that is interrupted, the next retry fetches the rest.
        With `for_retry`, only those that can be retried come back, but with their followers and the tasks that
        they need. Returns False, and changes nothing, if a newer task or workflow has the id of one of them.
        """
        for _ in range(TRIES):
            graph = TaskGraph(self._link)
            tasks = [task for task in (graph.for_retry if for_retry else graph.find)(task_ids) if task.incomplete]
            answer = self._restore(tasks) if tasks else Answer.OK
            if answer is not Answer.STALE_STATE:
                return answer is Answer.OK
        raise Unavailable("the archive has an older state of this task than Redis expects; is it from an older backup?")

    def _restore(self, tasks: Sequence[Found]) -> Answer:
        tables = self._link.archive.tables
        rows = tables.tasks([task.key for task in tasks])
        parents = {
            TaskKey(task.stored.workflow_id, task.key.created_ms)
            for task in tasks
            if task.has_left and task.key in rows and task.stored.workflow_id
        }
        workflows = tables.workflows([key.task_id for key in parents]) if parents else {}
        for workflow_id, created in parents:
            if workflow_id in workflows and workflows[workflow_id].created_ms != created:
                return Answer.CONFLICT
            members = tables.workflow_tasks(ArchivedWorkflow(workflow_id, created, {}))
            # The script sees only the newer tasks that are in Redis.
            newest = tables.newest([row.task_id for row in members if row.key not in rows], with_outputs=False)
            if any(row.created_ms > created for row in newest.values()):
                return Answer.CONFLICT
            rows |= {row.key: row for row in members}
        tables.protect(list(rows))
        if len(tables.revisions(list(rows))) < len(rows):
            # Their retention in the archive ended just now.
            return Answer.STALE_STATE
        deleted = " ".join(task.task_id for task in tasks if task.key not in rows)
        items = [row for row in rows.values() if row.stored.is_item]
        steps = [row for row in rows.values() if not row.stored.is_item]
        if any(map(self._ids_are_taken, batches(items, BATCH))):
            return Answer.CONFLICT
        # Steps come first, because items stay in Redis as long as their step does.
        answer = self._write(deleted, workflows.values(), steps)
        for batch in batches(items, BATCH):
            if answer is Answer.OK:
                answer = self._write("", (), batch)
        return answer

    def _ids_are_taken(self, tasks: Sequence[ArchivedTask]) -> bool:
        """Return whether another task in Redis has the id of one of these."""
        live = read_tasks(self._link.store, [task.task_id for task in tasks], StoredTask.created_at, strict=False)
        pairs = zip(tasks, live, strict=True)
        return any(other.created_at and to_ms_or_zero(other.created_at) != task.created_ms for task, other in pairs)

    def _write(self, deleted: str, workflows: Iterable[ArchivedWorkflow], tasks: Iterable[ArchivedTask]) -> Answer:
        answer = self._link.call("bring_back", deleted, *_arguments(workflows, tasks))
        if answer is None:
            raise Unavailable("the store does not use the archive in DTS_ARCHIVE_URL; `dts doctor` says more")
        failpoint("archive-restored")
        return Answer(answer)


def _arguments(workflows: Iterable[ArchivedWorkflow], tasks: Iterable[ArchivedTask]) -> list[str | int]:
    """Return the arguments of bring_back.lua."""
    args: list[str | int] = []
    for workflow in workflows:
        flat = _flat(workflow.fields)
        args += [RunRef("workflow", workflow.workflow_id).member, workflow.created_ms, 0, 0, "", len(flat), 0, *flat]
    for task in tasks:
        flat = _flat(task.fields)
        args += [RunRef("task", task.task_id).member, task.created_ms, task.ended_ms, task.revision]
        args += [task.fields.get(NEEDED_BY, ""), len(flat), len(task.history), *flat, *task.history]
    return args


def _flat(fields: Mapping[str, str]) -> list[str]:
    return [text for pair in fields.items() if pair[0] != NEEDED_BY for text in pair]
