"""A task is taken back from its agent, and waits again. Internal."""

from collections.abc import Sequence
from typing import Any

from common.domain.attempt import Attempt
from common.domain.status import IN_PROGRESS, Answer, Status
from common.domain.task import Task
from common.store.base import BaseWriter, decode_valid_tasks, encode_epoch


class RequeueOperations(BaseWriter):
    """For the leading scheduler, and for agents that give up their own tasks."""

    def requeue(
        self, tasks: Sequence[Task], reason: str, by: str, epoch: int = 0
    ) -> list[tuple[Answer, Status | None]]:
        """Take tasks back from their agents, if the tasks are still as the caller saw them.

        Returns the answer and the new status for each task. With the `reason` AGENT_LOST, a task is taken back only if
        its boot's lease has expired. With STUCK, HANDED_BACK and MOVED, the lease does not matter. After HANDED_BACK
        and MOVED, a task that was never started keeps its place in the queue.

        A leading scheduler passes its epoch. An agent has no epoch, and may return only its own tasks. Whatever the
        reason, a RUNNING attempt with `onAgentLost: wait` is only taken back when it has certainly ended
        (scripts/stage5/wait.lua).
        """
        keys, limits = self.keys, self._limits

        def item(task: Task) -> tuple[list[str], list[Any]]:
            return (
                [*self.keys.own(task.task_id), keys.agent(task.agent), keys.held_tasks(task.agent)],
                [task.task_id, task.attempt, task.status, task.boot, reason],
            )

        shared = [keys.epoch, keys.pending, keys.bell, keys.dead, keys.cancelling]
        answers = self._batch("requeue", by, shared, [encode_epoch(epoch), limits.lost], map(item, tasks))
        return [(Answer(answer), Status(status) if status else None) for answer, status in answers]

    def hand_back(self, attempts: Sequence[Task | Attempt], by: str) -> list[tuple[Task, Answer, Status | None]]:
        """Make tasks PENDING again whose agent gives them back unstarted. Tasks that changed meanwhile are left out."""
        wanted = {Attempt(one.task_id, one.attempt, one.agent, one.boot) for one in attempts}
        found = decode_valid_tasks(self._hashes([one.task_id for one in attempts])) if attempts else []
        left = [task for task in found if Attempt.of(task) in wanted and task.status in IN_PROGRESS - {Status.RUNNING}]
        answers = self.requeue(left, "HANDED_BACK", by)
        return [(task, answer, after) for task, (answer, after) in zip(left, answers, strict=True)]
