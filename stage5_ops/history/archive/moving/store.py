"""Internal. RestoringStore: a TaskStore that can also retry and cancel the tasks that have left Redis."""

from collections.abc import Callable, Sequence
from functools import cached_property

from common.domain.status import Answer, Status
from common.store.writing import decode_answers
from common.transports.redis.client import redis_errors
from stage5_ops.history.archive.handle import StoreWithArchive
from stage5_ops.history.archive.moving.link import Link
from stage5_ops.history.archive.moving.restorer import Restorer

ARCHIVED = "ARCHIVED"
"""The answer of retry.lua if a part of a task has left Redis again since it was brought back."""
TRIES = 5


class RestoringStore(StoreWithArchive):
    """Thread-safe; raises Unavailable if it needs the archive and that is away."""

    @cached_property
    def restorer(self) -> Restorer:
        return Restorer(Link(self, self.archive, ""))

    def cancel(self, task_ids: Sequence[str], by: str) -> list[Answer]:
        # First, so that an error means that nothing was cancelled.
        statuses = self._archived_statuses(task_ids)
        answers = super().cancel(task_ids, by)
        ended = {
            one: Answer.SAME if status == Status.CANCELLED else Answer.TERMINAL for one, status in statuses.items()
        }
        return [
            ended.get(task_id, answer) if answer is Answer.NOT_FOUND else answer
            for task_id, answer in zip(task_ids, answers, strict=True)
        ]

    def note_cancelled(self, workflow_id: str, *, cancelled: bool) -> None:
        # Of a workflow that is only in the archive, it would create a hash with nothing else.
        with redis_errors():
            exists = self._redis.exists(self.keys.workflow(workflow_id))
        if exists:
            super().note_cancelled(workflow_id, cancelled=cancelled)

    def _retried(self, task_ids: Sequence[str], call: Callable[[Sequence[str]], list[str]]) -> list[Answer]:
        # All that needs the archive comes first, so that an error means that nothing was retried.
        statuses = self._archived_statuses(task_ids)
        blocked = set() if self.restorer.bring_back(task_ids, for_retry=True) else self._blocked(task_ids)
        answers = call(task_ids)
        for _ in range(TRIES):
            left = [at for at, answer in enumerate(answers) if answer == ARCHIVED and task_ids[at] not in blocked]
            if not left:
                break
            again = [task_ids[at] for at in left]
            self.restorer.bring_back(again, for_retry=True)
            for at, answer in zip(left, call(again), strict=True):
                answers[at] = answer
        for at, (task_id, answer) in enumerate(zip(task_ids, answers, strict=True)):
            if answer == Answer.NOT_FOUND and statuses.get(task_id) == Status.SUCCESS:
                answers[at] = Answer.TERMINAL
            elif answer == ARCHIVED or (answer == Answer.NOT_FOUND and task_id in blocked):
                answers[at] = Answer.STALE_STATE
        return decode_answers(answers)

    def _blocked(self, task_ids: Sequence[str]) -> set[str]:
        """Bring the tasks back one by one. Returns those whose workflow's ids belong to newer tasks."""
        return {task_id for task_id in task_ids if not self.restorer.bring_back([task_id], for_retry=True)}

    def _archived_statuses(self, task_ids: Sequence[str]) -> dict[str, str]:
        """Return the status of the tasks that only the archive has, without a stub."""
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for task_id in task_ids:
                pipe.exists(self.keys.task(task_id))
            missing = [task_id for task_id, exists in zip(task_ids, pipe.execute(), strict=True) if not exists]
        return {one: row.status for one, row in self.archive.tables.newest(missing).items()} if missing else {}
