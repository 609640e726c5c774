"""The start gate: an agent may run an attempt only after the store has granted it."""

import json
import logging
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from redis import Redis

from common.domain.attempt import Attempt, FinishedAttempt, corrupt_task_result
from common.domain.batches import batches
from common.domain.errors import CorruptTask
from common.domain.ids import name_of
from common.domain.output import as_bytes
from common.domain.status import ANSWERS, Answer, Status
from common.domain.task import DependencyResult, Task
from common.domain.tracing import remember_trace, trace_id_of
from common.features import store_hooks
from common.store import BATCH
from common.store.base import (
    decode_answers,
    milliseconds,
)
from common.store.codec import decode_task
from common.store.dependencies import ENDED, encode_dependency_results, marked_end
from common.store.keys import Keys
from common.store.report import ReportOperations
from common.transports.redis.client import redis_errors

log = logging.getLogger(__name__)

OUTPUT, ALL_OUTPUT = 65_536, 1_048_576
"""How many bytes of output `Task.needed` has from one needed task, and from all needed tasks together.

Agents of version 0.2.0 write this output to $TASK_NEEDS. Newer agents read the whole output.
"""
MAX_BATCH_BYTES = 64 * 1_048_576
"""How many bytes of output from needed tasks are added, in total, to the tasks that one call starts."""
VALUES_AT_ONCE = 2 * 1_048_576
"""How many bytes of workflow steps with values one answer of the start gate may hold.

For further attempts the gate answers FULL, and the agent asks for them again.
"""
Grant = tuple[Answer, dict[str, str]]
"""An answer of the start gate and, with OK and SAME, the fields of the task's hash."""


class StartOperations(ReportOperations):
    """The operations with which agents start tasks. Internal."""

    secret_gate: Callable[[Sequence[Attempt], Sequence[Grant]], list[Grant]] | None = None
    """A function that adds the values of secrets to grants, or fails their attempts.

    Task-managers of stage 5 set it.
    """
    add_run_variables: Callable[[Sequence[dict[str, str]]], None] | None = None
    """Internal. A function that adds the names of their runs to granted tasks. Task-managers of stage 5 set it."""

    def start(self, attempts: Sequence[Attempt], agent: str, boot: str) -> list[tuple[Answer, Task | None]]:
        """Ask the start gate whether these attempts may start: SCHEDULED or DISPATCHED -> RUNNING.

        The answers OK and SAME come with the task to run. A task whose data is invalid is FAILED at once, as with
        `claim`, and its answer is TERMINAL.
        """
        return self._with_tasks(attempts, self.grants(attempts, agent, boot), agent, boot)

    def _with_tasks(
        self, attempts: Sequence[Attempt], answers: Sequence[Grant], agent: str, boot: str
    ) -> list[tuple[Answer, Task | None]]:
        tasks = self._read_back(
            ((a.task_id, fields) for a, (_, fields) in zip(attempts, answers, strict=True)), agent, boot
        )
        return [
            (Answer.TERMINAL if fields and not task else answer, task)
            for (answer, fields), task in zip(answers, tasks, strict=True)
        ]

    def grants(self, attempts: Sequence[Attempt], agent: str, boot: str) -> list[Grant]:
        """Like `start`, but return the fields of each task's hash, so that they can be sent to an agent.

        codec.decode_task converts the fields to a Task.
        """
        granted: list[Grant] = []
        for batch in batches(attempts, BATCH):
            full = any(answer is Answer.FULL for answer, _ in granted[-BATCH:])
            granted += self._ask_gate(batch, agent, boot, 0 if full else VALUES_AT_ONCE)
        return self._completed(attempts, granted, agent, boot)

    def _completed(self, attempts: Sequence[Attempt], granted: list[Grant], agent: str, boot: str) -> list[Grant]:
        """Add the results of needed tasks, and the values of secrets, to the grants."""
        self.add_ended(fields for _, fields in granted)
        for one, (_, fields) in zip(attempts, granted, strict=True):
            if traceparent := fields.get("traceparent"):
                remember_trace(one.task_id, trace_id_of(traceparent))
        if self.add_run_variables:
            self.add_run_variables([fields for _, fields in granted if fields])
        if self.secret_gate and not all(fields.keys().isdisjoint(store_hooks.GATED) for _, fields in granted):
            return self.secret_gate([Attempt(one.task_id, one.attempt, agent, boot) for one in attempts], granted)
        return granted

    def confirm(self, attempts: Sequence[Attempt], agent: str, boot: str) -> list[Answer]:
        """Ask the start gate again for attempts that already run.

        Returns only the answers, without tasks or secrets.
        """
        return [answer for answer, _ in self._ask_gate(attempts, agent, boot)]

    def _ask_gate(self, attempts: Sequence[Attempt], agent: str, boot: str, room: int | str = "") -> list[Grant]:
        return decode_grants(
            self._batch("start", agent, *self._for_gate(agent, boot, room), map(self._to_start, attempts))
        )

    def _for_gate(self, agent: str, boot: str, room: int | str) -> tuple[list[str], list[Any]]:
        return [self.keys.agent(agent), self.keys.held_tasks(agent)], [agent, boot, room]

    def _to_start(self, attempt: Attempt) -> tuple[list[str], list[Any]]:
        return self.keys.own(attempt.task_id), [attempt.task_id, attempt.attempt]

    def _read_back(self, granted: Iterable[tuple[str, dict[str, str]]], agent: str, boot: str) -> list[Task | None]:
        """Convert the fields of granted tasks to Task objects.

        The result has None for a task without fields, and for a task whose data is invalid. An invalid task is FAILED
        at once, with the reason.
        """
        tasks: list[Task | None] = []
        corrupt: list[FinishedAttempt] = []
        for task_id, fields in granted:
            try:
                tasks.append(decode_task(fields) if fields else None)
            except CorruptTask as error:
                tasks.append(None)
                corrupt.append(_unreadable(Attempt(task_id, int(fields["attempt"]), agent, boot), error))
        if corrupt:
            self.report(corrupt, agent)
        return tasks

    def add_ended(self, hashes: Iterable[dict[str, str]]) -> None:
        """Add the results of needed tasks, and shared values, to the hashes of tasks that are about to start.

        This changes only the given dicts, which get the field ENDED, and not the store.
        """
        hashes = list(hashes)
        with redis_errors():
            store_hooks.add_shared(self._redis, self.keys, hashes)
        for fields in hashes:
            if fields.get(store_hooks.SHARED):
                # This is not JSON, so an agent of any version fails the task, and does not run it with placeholders.
                fields["kwargs"] = "gone from the store; retry the workflow"
        needing = [fields for fields in hashes if fields.get("needs")]
        for fields in needing:
            share = min(ALL_OUTPUT, MAX_BATCH_BYTES // len(needing))
            fields[ENDED] = encode_dependency_results(_needed_results(self._redis, self.keys, fields, share))

    def begun(self, attempts: Sequence[tuple[Task | Attempt, float]], by: str) -> list[Answer]:
        """Store the starts of attempts that did not use the start gate: SCHEDULED or DISPATCHED -> RUNNING.

        Each attempt comes with the number of seconds since its start.
        """

        def item(task: Task | Attempt, seconds: float) -> tuple[list[str], list[Any]]:
            args = [task.task_id, task.attempt, task.agent, task.boot, milliseconds(seconds)]
            return self.keys.own(task.task_id), args

        return decode_answers(self._batch("begun", by, [], [], (item(*attempt) for attempt in attempts)))


def _unreadable(claimed: Attempt, error: CorruptTask) -> FinishedAttempt:
    log.warning("given up: %s", error, extra={"task_id": claimed.task_id, "attempt": claimed.attempt})
    return corrupt_task_result(claimed, error)


def decode_grants(answers: Iterable[Sequence[Any]]) -> list[Grant]:
    """Convert the answers of the script `start`. Internal."""
    return [(ANSWERS[answer], fields_of(flat)) for answer, flat in answers]


def fields_of(flat: list[str]) -> dict[str, str]:
    """Convert a list of names and values to a dict. Internal."""
    texts = iter(flat)
    return dict(zip(texts, texts, strict=True))


def _needed_results(redis: Redis, keys: Keys, needing: Mapping[str, str], share: int) -> Iterable[DependencyResult]:
    """Yield the result of each task that this task needs. Deleted tasks are left out.

    Together the results have about `share` bytes of output at most.
    """
    task_ids, workflow_id = json.loads(needing["needs"]), needing.get("workflow", "")
    most = min(OUTPUT, share // max(1, len(task_ids)))
    with redis_errors(), redis.pipeline(transaction=False) as pipe:
        for task_id in task_ids:
            pipe.hmget(keys.task(task_id), "status", "exitCode", "attempt", "trusted")
        standings = pipe.execute()
        for task_id, (_, _, attempt, _) in zip(task_ids, standings, strict=True):
            pipe.getrange(keys.log(task_id, attempt or 0), -most, -1)
            pipe.strlen(keys.log(task_id, attempt or 0))
        logs = pipe.execute()
    for task_id, (status, exit_code, _, trusted), end, size in zip(
        task_ids, standings, logs[::2], logs[1::2], strict=True
    ):
        if status:
            code = int(exit_code) if exit_code else None
            given = store_hooks.gives(needing.get("input"), trusted == "1")
            output = marked_end(as_bytes(str(end)), size) if given else b""
            yield DependencyResult(name_of(task_id, workflow_id), Status(status), code, output)
