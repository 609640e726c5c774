"""A task is taken back from its agent, and waits again."""

from collections.abc import Sequence

from common.domain.attempt import Attempt
from common.domain.status import IN_PROGRESS, Answer, Status
from common.domain.task import Task
from common.store.base import BaseWriter, ScriptInput, decode_valid_tasks, encode_epoch


class RequeueOperations(BaseWriter):
    """For the leading scheduler, and for agents that give up their own tasks."""

    def requeue(
        self, tasks: Sequence[Task], reason: str, actor: str, epoch: int = 0
    ) -> list[tuple[Answer, Status | None]]:
        """Take tasks back from their agents and queue them again, unless they have changed since the caller read them.

        Returns the answer and the new status for each task. The `reason` is one of these:

        - AGENT_LOST: the agent has died. This is refused while the agent process that got the task holds its lease.
        - STUCK: the task is taken back even if its agent is alive.
        - HANDED_BACK or MOVED: like STUCK, but a task that was never started keeps its position in the queue.

        The leading scheduler passes its epoch. An agent has no epoch, and may release only its own tasks. A RUNNING
        attempt with the option `onAgentLost: wait` is taken back only when it has certainly ended.
        """
        keys = self.keys

        def encode(task: Task) -> ScriptInput:
            task_keys = [*keys.task_and_history(task.task_id), keys.agent(task.agent), keys.in_flight_tasks(task.agent)]
            task_args = [task.task_id, task.attempt, task.status, task.boot, reason]
            return task_keys, task_args

        shared_keys = [keys.epoch, keys.pending, keys.pending_wakeup, keys.dead, keys.cancelling]
        max_lost_agents_per_task = self._limits.lost
        shared_args = [encode_epoch(epoch), max_lost_agents_per_task]
        replies = self._call_in_batches("requeue", actor, shared_keys, shared_args, map(encode, tasks))
        answers = []
        for answer, status in replies:
            new_status = Status(status) if status else None
            answers.append((Answer(answer), new_status))
        return answers

    def release_unstarted(
        self, attempts: Sequence[Task | Attempt], actor: str
    ) -> list[tuple[Task, Answer, Status | None]]:
        """Make tasks PENDING again that their agent has released without starting them.

        Returns each task with its answer and its new status. Tasks that have changed meanwhile are left out.
        """
        if not attempts:
            return []
        released = {Attempt(attempt.task_id, attempt.attempt, attempt.agent, attempt.boot) for attempt in attempts}
        tasks = decode_valid_tasks(self._read_hashes([attempt.task_id for attempt in attempts]))
        not_started = IN_PROGRESS - {Status.RUNNING}
        unchanged = [task for task in tasks if Attempt.of(task) in released and task.status in not_started]
        answers = self.requeue(unchanged, "HANDED_BACK", actor)
        return [(task, answer, status) for task, (answer, status) in zip(unchanged, answers, strict=True)]
