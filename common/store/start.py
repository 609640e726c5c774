"""The start gate: an agent may run an attempt only after the store has granted it."""

import json
import logging
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, NamedTuple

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
from common.redis_client.connect import redis_errors
from common.store import SCRIPT_BATCH_SIZE
from common.store.base import ScriptInput, decode_answers, milliseconds
from common.store.codec import decode_task
from common.store.dependencies import DEPENDENCY_RESULTS_FIELD, encode_dependency_results, mark_if_truncated
from common.store.keys import Keys
from common.store.report import ReportOperations

log = logging.getLogger(__name__)

MAX_BYTES_PER_DEPENDENCY = 65_536
"""How many bytes of output `Task.needed` has from one dependency, a task in `needs`."""
MAX_DEPENDENCY_BYTES_PER_TASK = 1_048_576
"""How many bytes of output `Task.needed` has from all dependencies together.

Executors that run without a store write this output to $TASK_NEEDS. Agents read the whole output.
"""
MAX_DEPENDENCY_BYTES_PER_CALL = 64 * 1_048_576
"""How many bytes of output from dependencies are added, in total, to the tasks that one call starts."""
MAX_VALUE_BYTES_PER_REPLY = 2 * 1_048_576
"""How many bytes of workflow steps with values one reply of the start gate may hold.

For further attempts the gate answers FULL, and the agent asks for them again.
"""


class Grant(NamedTuple):
    """The start gate's answer for one attempt."""

    answer: Answer
    fields: dict[str, str]
    """The fields of the task's hash if the answer is OK or SAME; otherwise empty."""


class _NeededTask(NamedTuple):
    """Fields from the hash of a needed task. All are None if the task was deleted."""

    status: str | None
    exit_code: str | None
    attempt: Any
    trusted: str | None


class StartOperations(ReportOperations):
    """The operations with which agents start tasks."""

    secret_gate: Callable[[Sequence[Attempt], Sequence[Grant]], list[Grant]] | None = None
    """A function that adds the values of secrets to grants, or fails their attempts.

    Task-managers of stage 5 set it.
    """
    add_run_variables: Callable[[Sequence[dict[str, str]]], None] | None = None
    """A function that adds the names of their runs to granted tasks. Task-managers of stage 5 set it."""

    def start(self, attempts: Sequence[Attempt], agent: str, boot_id: str) -> list[tuple[Answer, Task | None]]:
        """Ask for permission to start these attempts: SCHEDULED or DISPATCHED -> RUNNING.

        The answers OK and SAME come with the task to run. A task whose data is invalid is FAILED at once, as with
        `claim`, and its answer is TERMINAL.
        """
        grants = self.request_grants(attempts, agent, boot_id)
        return self._decode_granted_tasks(attempts, grants, agent, boot_id)

    def _decode_granted_tasks(
        self, attempts: Sequence[Attempt], grants: Sequence[Grant], agent: str, boot_id: str
    ) -> list[tuple[Answer, Task | None]]:
        """Return the answer of each grant, with its task in place of the fields."""
        hashes = [(attempt.task_id, grant.fields) for attempt, grant in zip(attempts, grants, strict=True)]
        tasks = self._decode_or_fail_tasks(hashes, agent, boot_id)
        answers: list[tuple[Answer, Task | None]] = []
        for grant, task in zip(grants, tasks, strict=True):
            if grant.fields and not task:
                # The task's data is invalid, so it has just been failed.
                answers.append((Answer.TERMINAL, None))
            else:
                answers.append((grant.answer, task))
        return answers

    def request_grants(self, attempts: Sequence[Attempt], agent: str, boot_id: str) -> list[Grant]:
        """Ask for permission to start these attempts, and return each answer with the fields of the task's hash.

        Unlike `start`, it does not decode the fields, so that they can be sent to an agent (see codec.decode_task).
        """
        grants: list[Grant] = []
        for batch in batches(attempts, SCRIPT_BATCH_SIZE):
            # An attempt gets the answer FULL if its task does not fit into the reply; the agent then asks again. After
            # the first FULL, later batches must not add more data.
            reply_is_full = any(grant.answer is Answer.FULL for grant in grants[-SCRIPT_BATCH_SIZE:])
            max_bytes = 0 if reply_is_full else MAX_VALUE_BYTES_PER_REPLY
            grants += self._call_start_script(batch, agent, boot_id, max_bytes)
        self.add_dependency_results(grant.fields for grant in grants)
        return self._complete_grants(attempts, grants, agent, boot_id)

    def _complete_grants(
        self, attempts: Sequence[Attempt], grants: list[Grant], agent: str, boot_id: str
    ) -> list[Grant]:
        """Add workflow variables and secrets to the tasks that may start, and remember their trace ids for logging."""
        for attempt, grant in zip(attempts, grants, strict=True):
            if traceparent := grant.fields.get("traceparent"):
                remember_trace(attempt.task_id, trace_id_of(traceparent))
        if self.add_run_variables:
            self.add_run_variables([grant.fields for grant in grants if grant.fields])
        if self.secret_gate and any(map(_needs_secret_gate, grants)):
            # `secret_gate` adds the secrets, or fails an attempt that can't get them. It must see the agent that got
            # the grants, so the agent and boot id in `attempts` are replaced.
            granted_attempts = [Attempt(attempt.task_id, attempt.attempt, agent, boot_id) for attempt in attempts]
            return self.secret_gate(granted_attempts, grants)
        return grants

    def confirm(self, attempts: Sequence[Attempt], agent: str, boot_id: str) -> list[Answer]:
        """Ask whether attempts that already run may continue. Returns only the answers, without tasks or secrets."""
        return [grant.answer for grant in self._call_start_script(attempts, agent, boot_id)]

    def _call_start_script(
        self, attempts: Sequence[Attempt], agent: str, boot_id: str, max_bytes: int | str = ""
    ) -> list[Grant]:
        """Run the script `start`, which grants or refuses each attempt.

        Without `max_bytes`, each Grant has only the script's answer. With it, each Grant also has its task's fields.
        `max_bytes` limits the total size of the large fields: attempts beyond that limit get the answer FULL.
        """
        keys, args = self._encode_start_header(agent, boot_id, max_bytes)
        replies = self._call_in_batches("start", agent, keys, args, map(self._encode_start, attempts))
        return decode_grants(replies)

    def _encode_start_header(self, agent: str, boot_id: str, max_bytes: int | str) -> ScriptInput:
        """Return the keys and arguments that all attempts in a call of the script `start` share."""
        return [self.keys.agent(agent), self.keys.in_flight_tasks(agent)], [agent, boot_id, max_bytes]

    def _encode_start(self, attempt: Attempt) -> ScriptInput:
        """Return the keys and arguments of one attempt for the script `start`."""
        return self.keys.task_and_history(attempt.task_id), [attempt.task_id, attempt.attempt]

    def _decode_or_fail_tasks(
        self, hashes: Iterable[tuple[str, dict[str, str]]], agent: str, boot_id: str
    ) -> list[Task | None]:
        """Convert granted tasks, each given as its id and its fields, to Task objects.

        The result has None for a task without fields, and for a task whose data is invalid. An invalid task is FAILED
        at once, with the reason.
        """
        tasks: list[Task | None] = []
        corrupt: list[FinishedAttempt] = []
        for task_id, fields in hashes:
            if not fields:
                tasks.append(None)
                continue
            try:
                tasks.append(decode_task(fields))
            except CorruptTask as error:
                tasks.append(None)
                attempt = Attempt(task_id, int(fields["attempt"]), agent, boot_id)
                log.warning("given up: %s", error, extra={"task_id": task_id, "attempt": attempt.attempt})
                corrupt.append(corrupt_task_result(attempt, error))
        if corrupt:
            self.report(corrupt, agent)
        return tasks

    def add_dependency_results(self, hashes: Iterable[dict[str, str]]) -> None:
        """Give tasks that are about to start the results of their dependencies, and their workflows' shared values.

        This changes only the given dicts, and not the store.
        """
        hashes = list(hashes)
        self._add_shared_values(hashes)
        with_needs = [fields for fields in hashes if fields.get("needs")]
        # Tasks of one workflow step have the same dependencies, whose results are read only once.
        cache: dict[tuple[str | None, ...], str] = {}
        for fields in with_needs:
            key = (fields["needs"], fields.get("workflow"), fields.get("input"))
            if key not in cache:
                max_bytes = min(MAX_DEPENDENCY_BYTES_PER_TASK, MAX_DEPENDENCY_BYTES_PER_CALL // len(with_needs))
                results = _read_dependency_results(self._redis, self.keys, fields, max_bytes)
                cache[key] = encode_dependency_results(results)
            fields[DEPENDENCY_RESULTS_FIELD] = cache[key]

    def _add_shared_values(self, hashes: Sequence[dict[str, str]]) -> None:
        """Fill in the values that the tasks of a workflow share. Their hashes have only placeholders for them."""
        with redis_errors():
            store_hooks.add_shared(self._redis, self.keys, hashes)
        for fields in hashes:
            still_has_placeholders = fields.get(store_hooks.SHARED)
            if still_has_placeholders:
                # The values are gone, so the task must not run. An agent fails a task whose `kwargs` are not JSON.
                fields["kwargs"] = "gone from the store; retry the workflow"

    def mark_running(self, attempts: Sequence[tuple[Task | Attempt, float]], actor: str) -> list[Answer]:
        """Store the starts of attempts that ran without asking for permission: SCHEDULED or DISPATCHED -> RUNNING.

        Each attempt comes with the number of seconds since its start.
        """

        def encode(task: Task | Attempt, seconds: float) -> ScriptInput:
            args = [task.task_id, task.attempt, task.agent, task.boot, milliseconds(seconds)]
            return self.keys.task_and_history(task.task_id), args

        items = (encode(task, seconds) for task, seconds in attempts)
        return decode_answers(self._call_in_batches("begun", actor, [], [], items))


def _needs_secret_gate(grant: Grant) -> bool:
    return not grant.fields.keys().isdisjoint(store_hooks.GATED)


def decode_grants(answers: Iterable[Sequence[Any]]) -> list[Grant]:
    """Convert the replies of the script `start`, each an answer and a task's hash as a flat list."""
    return [Grant(ANSWERS[answer], pairs_to_dict(flat_hash)) for answer, flat_hash in answers]


def pairs_to_dict(flat: list[str]) -> dict[str, str]:
    """Convert a list of alternating names and values to a dict."""
    texts = iter(flat)
    # Both arguments are the same iterator, so each pair takes two consecutive texts.
    return dict(zip(texts, texts, strict=True))


def _read_dependency_results(
    redis: Redis, keys: Keys, fields: Mapping[str, str], max_bytes: int
) -> Iterable[DependencyResult]:
    """Yield the result of each task that the task with these fields needs. Deleted tasks are left out.

    Together the results have about `max_bytes` bytes of output at most.
    """
    task_ids = json.loads(fields["needs"])
    workflow_id = fields.get("workflow", "")
    bytes_per_task = min(MAX_BYTES_PER_DEPENDENCY, max_bytes // max(1, len(task_ids)))
    with redis_errors(), redis.pipeline(transaction=False) as pipe:
        for task_id in task_ids:
            pipe.hmget(keys.task(task_id), "status", "exitCode", "attempt", "trusted")
        needed_tasks = [_NeededTask(*values) for values in pipe.execute()]
        for task_id, needed in zip(task_ids, needed_tasks, strict=True):
            log_key = keys.log(task_id, needed.attempt or 0)
            pipe.getrange(log_key, -bytes_per_task, -1)
            pipe.strlen(log_key)
        replies = pipe.execute()
    log_ends = replies[::2]
    log_sizes = replies[1::2]
    for task_id, needed, log_end, log_size in zip(task_ids, needed_tasks, log_ends, log_sizes, strict=True):
        if not needed.status:
            continue
        exit_code = int(needed.exit_code) if needed.exit_code else None
        output = b""
        # A task's `input` can withhold the output of needed tasks, or allow only that of trusted ones.
        may_read_output = store_hooks.gives(fields.get("input"), needed.trusted == "1")
        if may_read_output:
            output = mark_if_truncated(as_bytes(str(log_end)), log_size)
        yield DependencyResult(name_of(task_id, workflow_id), Status(needed.status), exit_code, output)
