"""The operations between a waiting task and its result.

A leader assigns the task. An agent starts it and reports its result, or the agent is lost and the task is taken back.
"""

import json
import logging
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from pydantic_core import to_json

from common.domain.attempt import Attempt, FinishedAttempt, LogChunk, corrupt_task_result
from common.domain.batches import batches
from common.domain.errors import CorruptTask
from common.domain.output import as_bytes
from common.domain.phrases import encode_phrases, values_of
from common.domain.result import Result
from common.domain.stage5.projects import DEFAULT_PROJECT
from common.domain.stage5.run_warnings import encode_warnings
from common.domain.stage5.trust import ORIGIN, SHARED, gives
from common.domain.status import ANSWERS, IN_PROGRESS, STATUSES, Answer, Status
from common.domain.task import DependencyResult, Task
from common.domain.task_spec import MAX_TIMEOUT
from common.domain.tracing import remember_trace, trace_id_of
from common.domain.workflows.expansion import name_of
from common.store.codec import BRIEF, decode_brief, decode_task
from common.store.dependencies import ENDED, encode_dependency_results, marked_end
from common.store.reading import decode_valid_tasks
from common.store.reasons import encode_choice_id
from common.store.shared_values import add_shared
from common.store.writing import BATCH, TaskWriter, decode_answers, encode_epoch, milliseconds
from common.transports.redis.client import LONGEST_BLOCK, redis_errors
from dts_client.status import warning_documents

log = logging.getLogger(__name__)

OUTPUT, ALL_OUTPUT = 65_536, 1_048_576
"""How many bytes of output `Task.needed` has from one needed task, and from all needed tasks together.

Agents of version 0.2.0 write this output to $TASK_NEEDS. Newer agents read the whole output (common.store.needed).
"""
MAX_BATCH_BYTES = 64 * 1_048_576
"""How many bytes of output from needed tasks are added, in total, to the tasks that one call starts."""
VALUES_AT_ONCE = 2 * 1_048_576
"""How many bytes of workflow steps with values one answer of the start gate may hold.

For further attempts the gate answers FULL, and the agent asks for them again.
"""
EVICTED_FOR = 86_400
"""Seconds for which an evicted boot is remembered. No process should be suspended for longer."""
Grant = tuple[Answer, dict[str, str]]
"""An answer of the start gate and, with OK and SAME, the fields of the task's hash."""


@dataclass(frozen=True, slots=True)
class Assignment:
    """The decision to run a task on an agent's boot. `why` explains it, as JSON.

    `why` can be a Phrase, whose values are the messages in the JSON. The same is true for `why` of a Deferral.
    """

    task_id: str
    agent: str
    boot: str
    limit: int = 1_000_000
    """How many tasks the agent may hold, including this one."""
    why: str = ""


@dataclass(frozen=True, slots=True)
class Deferral:
    """Why a ready task can't run now, as JSON, and for how many seconds it leaves the queue."""

    task_id: str
    why: str
    aside: float = 0.0


_GATED = ("secrets", "secretFiles", "submits", ORIGIN)
"""The fields of the tasks that must pass `secret_gate`."""


class LeaderOperations(TaskWriter):
    """The operations of the leading scheduler, and of operators who drain agents."""

    def ready(self, limit: int = BATCH, *, among: Sequence[str] = ()) -> list[Task]:
        """Return up to `limit` ready tasks in the order of the queue, without their content.

        The queue is only a hint: `assign` checks whether the tasks still wait. A task with invalid data is returned
        with default values, so that an agent gets it and reports the error. Otherwise it would block the queue.

        With `among`, it returns those of these tasks that are in the queue, wherever they are.
        """
        keys = [self.keys.pending, self.keys.task_prefix, *map(self.keys.task, among[:limit])]
        answers = self._scripts.call("ready", "", keys, [limit, *BRIEF])
        missing = [""] * len(BRIEF)
        return [decode_brief(task_id, [value or "" for value in values] or missing) for task_id, *values in answers]

    def ready_ids(self, project: str) -> list[str]:
        """Return the ids of all ready tasks of a project in the order of the queue. Internal."""
        first, last = "0", "+inf"
        with redis_errors():
            if project != DEFAULT_PROJECT:
                # Each project has eight lanes below 0 (scripts/stage5/lanes.lua).
                number, width = int(self._redis.hget(self.keys.project_lanes, project) or 0), 8 * 10**13
                first, last = str(-number * width), f"({(1 - number) * width}"
            return list(map(str, self._redis.zrangebyscore(self.keys.pending, first, last)))

    def assign(self, assignments: Sequence[Assignment], by: str, epoch: int) -> list[tuple[Answer, int]]:
        """Give tasks to agents: PENDING -> SCHEDULED. Only the leader calls this.

        Returns the answer and the number of the current attempt for each task.
        """

        def item(a: Assignment) -> tuple[list[str], list[Any]]:
            agent = [self.keys.agent(a.agent), self.keys.held_tasks(a.agent)]
            why_id = encode_choice_id(a.why)
            return [*self.keys.own(a.task_id), *agent], [a.task_id, a.agent, a.boot, a.limit, a.why, why_id]

        answers = self._batch(
            "assign",
            by,
            [self.keys.epoch, self.keys.pending, self.keys.drained, self.keys.quarantined, self.keys.known_agents],
            [encode_epoch(epoch)],
            map(item, assignments),
        )
        return [(ANSWERS[answer], int(attempt)) for answer, attempt in answers]

    def defer(self, waiting: Sequence[Deferral], by: str, epoch: int) -> Answer:
        """Store why these ready tasks wait. Only the leader calls this. Returns OK or FENCED.

        A task with `aside` leaves the queue for that many seconds, and `promote` puts it back afterwards.
        """
        keys = [
            self.keys.epoch,
            self.keys.pending,
            self.keys.delayed,
            self.keys.unplaceable,
            *(self.keys.task(one.task_id) for one in waiting),
        ]
        args = [
            arg
            for one in waiting
            for arg in (one.task_id, int(one.aside * 1000), one.why, encode_phrases(values_of(one.why)))
        ]
        return Answer(self._scripts.call("defer", by, keys, [encode_epoch(epoch), *args]))

    def abandon(self, tasks: Sequence[tuple[str, str]], by: str, epoch: int) -> list[Answer]:
        """Fail tasks that only a lost agent could run: PENDING -> FAILED. Only the leader calls this.

        `tasks` are pairs of a task id and the id of that agent.
        """
        items = ((self.keys.own(task_id), [task_id, agent]) for task_id, agent in tasks)
        shared = [self.keys.epoch, self.keys.pending, self.keys.delayed]
        return decode_answers(self._batch("abandon", by, shared, [encode_epoch(epoch)], items))

    def dispatched(self, attempts: Sequence[Attempt], by: str, epoch: int) -> list[Answer]:
        """Record that the orders for these attempts were sent: SCHEDULED -> DISPATCHED. Only the leader calls this."""
        items = ((self.keys.own(a.task_id), [a.task_id, a.attempt]) for a in attempts)
        return decode_answers(self._batch("dispatched", by, [self.keys.epoch], [encode_epoch(epoch)], items))

    def still_scheduled(self, attempts: Sequence[Attempt]) -> list[Attempt]:
        """Return the attempts whose tasks are still SCHEDULED. This check costs much less than `dispatched`."""
        if not attempts:
            return []
        with redis_errors():
            found = self._redis.zmscore(self.keys.index(Status.SCHEDULED), [one.task_id for one in attempts])
        return [one for one, since in zip(attempts, found, strict=True) if since is not None]

    def evict(self, agent: str, boot: str, by: str, epoch: int) -> Answer:
        """End a boot's lease for good, so that the boot can't run tasks any more.

        Only the leader calls this. Returns OK, SAME or FENCED.
        """
        keys = [self.keys.epoch, self.keys.agent(agent), self.keys.evicted]
        return Answer(self._scripts.call("evict", by, keys, [encode_epoch(epoch), boot, EVICTED_FOR * 1000]))

    def drain(self, agent: str, by: str) -> Answer:
        """Give the agent no new tasks until `resume`. Its running tasks continue."""
        return self._block_agent(agent, by, "drain")

    def resume(self, agent: str, by: str) -> Answer:
        """Give the agent new tasks again, after a drain or a quarantine."""
        return self._block_agent(agent, by, "resume")

    def quarantine(self, agent: str, seconds: float, by: str) -> Answer:
        """Give the agent no new tasks for the next `seconds`."""
        return self._block_agent(agent, by, "quarantine", int(seconds * 1000))

    def _block_agent(self, agent: str, by: str, how: str, *args: int) -> Answer:
        return Answer(
            self._scripts.call("block_agent", by, [self.keys.drained, self.keys.quarantined], [agent, how, *args])
        )


class AttemptOperations(TaskWriter):
    """The operations with which agents start tasks and report on them, and which take tasks back. Thread-safe."""

    secret_gate: Callable[[Sequence[Attempt], Sequence[Grant]], list[Grant]] | None = None
    """A function that adds the values of secrets to grants, or fails their attempts.

    Task-managers of stage 5 set it.
    """
    add_run_variables: Callable[[Sequence[dict[str, str]]], None] | None = None
    """Internal. A function that adds the names of their runs to granted tasks. Task-managers of stage 5 set it."""

    def claim(self, agent: str, boot: str, limit: int, *, wait: float = 0.0) -> list[Task] | None:
        """Take up to `limit` ready tasks for this boot and set them to RUNNING, as the agent of stage 1 does.

        Returns None if the boot has no valid lease. With `wait`, Redis first waits for the bell, for up to about `wait`
        seconds and at most two. Use a blocking client.

        A task whose data is invalid is FAILED at once, with the reason, because no agent could run it. If this raises
        Unanswered, the tasks may have been granted; `with_agent` finds them.
        """
        bell = ("BRPOP", self.keys.bell, min(wait, LONGEST_BLOCK)) if wait else ()
        return self._claimed(self._scripts.call("claim", agent, *self._claim(agent, boot, limit), bell), agent, boot)

    def exchange(
        self, ends: Sequence[FinishedAttempt], agent: str, boot: str, limit: int
    ) -> tuple[list[tuple[Answer, Status | None]], list[Task] | None]:
        """Do `report` and then `claim` in one script (stage 1). Returns the answers of both. Use a blocking client."""
        keys, args = self._for_report()
        for more_keys, more_args in [*(self._end(end, "") for end in ends), self._claim(agent, boot, limit)]:
            keys += more_keys
            args += more_args
        reported, claimed = self._scripts.call("exchange", agent, keys, args)
        if self._observer:
            self._observer("report", reported)
        return _reported(reported), self._claimed(claimed, agent, boot)

    def _claim(self, agent: str, boot: str, limit: int) -> tuple[list[str], list[Any]]:
        keys = self.keys
        own = [keys.pending, keys.agent(agent), keys.held_tasks(agent), keys.task_prefix, keys.known_agents]
        return own, [agent, boot, min(limit, BATCH)]

    def _claimed(self, answer: list[Any], agent: str, boot: str) -> list[Task] | None:
        if answer[0] == Answer.FENCED:
            return None
        hashes = list(map(_fields, answer[1:]))
        self.add_ended(hashes)
        granted = self._read_back(((fields["taskId"], fields) for fields in hashes), agent, boot)
        return [task for task in granted if task]

    def start(self, attempts: Sequence[Attempt], agent: str, boot: str) -> list[tuple[Answer, Task | None]]:
        """Ask the start gate whether these attempts may start: SCHEDULED or DISPATCHED -> RUNNING.

        The answers OK and SAME come with the task to run. A task whose data is invalid is FAILED at once, as with
        `claim`, and its answer is TERMINAL.
        """
        return self._with_tasks(attempts, self.grants(attempts, agent, boot), agent, boot)

    def report_and_start(
        self, ends: Sequence[FinishedAttempt], attempts: Sequence[Attempt], agent: str, boot: str
    ) -> tuple[list[tuple[Answer, Status | None]], list[tuple[Answer, Task | None]]]:
        """Internal. Do `report` and then `start` in one script. Returns the answers of both.

        Pass at most BATCH results and at most BATCH attempts.
        """
        keys, args = self._for_report()
        gate = [self._for_gate(agent, boot, VALUES_AT_ONCE), *map(self._to_start, attempts)]
        for more_keys, more_args in [*(self._end(end, "") for end in ends), *gate]:
            keys += more_keys
            args += more_args
        reported, started = self._scripts.call("report_and_start", agent, keys, [*args, len(attempts)])
        if self._observer:
            self._observer("report", reported)
            self._observer("start", started)
        granted = self._completed(attempts, _grants(started), agent, boot)
        return _reported(reported), self._with_tasks(attempts, granted, agent, boot)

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
        if self.secret_gate and not all(fields.keys().isdisjoint(_GATED) for _, fields in granted):
            return self.secret_gate([Attempt(one.task_id, one.attempt, agent, boot) for one in attempts], granted)
        return granted

    def confirm(self, attempts: Sequence[Attempt], agent: str, boot: str) -> list[Answer]:
        """Ask the start gate again for attempts that already run.

        Returns only the answers, without tasks or secrets.
        """
        return [answer for answer, _ in self._ask_gate(attempts, agent, boot)]

    def _ask_gate(self, attempts: Sequence[Attempt], agent: str, boot: str, room: int | str = "") -> list[Grant]:
        return _grants(self._batch("start", agent, *self._for_gate(agent, boot, room), map(self._to_start, attempts)))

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
        add_shared(self._redis, self.keys, hashes)
        for fields in hashes:
            if fields.get(SHARED):
                # This is not JSON, so an agent of any version fails the task, and does not run it with placeholders.
                fields["kwargs"] = "gone from the store; retry the workflow"
        needing = [fields for fields in hashes if fields.get("needs")]
        for fields in needing:
            share = min(ALL_OUTPUT, MAX_BATCH_BYTES // len(needing))
            fields[ENDED] = encode_dependency_results(self._ended(fields, share))

    def _ended(self, needing: Mapping[str, str], share: int) -> Iterable[DependencyResult]:
        """Yield the result of each task that this task needs. Deleted tasks are left out.

        Together the results have about `share` bytes of output at most.
        """
        task_ids, workflow_id = json.loads(needing["needs"]), needing.get("workflow", "")
        most = min(OUTPUT, share // max(1, len(task_ids)))
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for task_id in task_ids:
                pipe.hmget(self.keys.task(task_id), "status", "exitCode", "attempt", "trusted")
            standings = pipe.execute()
            for task_id, (_, _, attempt, _) in zip(task_ids, standings, strict=True):
                pipe.getrange(self.keys.log(task_id, attempt or 0), -most, -1)
                pipe.strlen(self.keys.log(task_id, attempt or 0))
            logs = pipe.execute()
        for task_id, (status, exit_code, _, trusted), end, size in zip(
            task_ids, standings, logs[::2], logs[1::2], strict=True
        ):
            if status:
                code = int(exit_code) if exit_code else None
                given = gives(needing.get("input"), trusted == "1")
                output = marked_end(as_bytes(str(end)), size) if given else b""
                yield DependencyResult(name_of(task_id, workflow_id), Status(status), code, output)

    def begun(self, attempts: Sequence[tuple[Task | Attempt, float]], by: str) -> list[Answer]:
        """Store the starts of attempts that did not use the start gate: SCHEDULED or DISPATCHED -> RUNNING.

        Each attempt comes with the number of seconds since its start.
        """

        def item(task: Task | Attempt, seconds: float) -> tuple[list[str], list[Any]]:
            args = [task.task_id, task.attempt, task.agent, task.boot, milliseconds(seconds)]
            return self.keys.own(task.task_id), args

        return decode_answers(self._batch("begun", by, [], [], (item(*attempt) for attempt in attempts)))

    def log(self, chunks: Sequence[LogChunk], by: str) -> list[Answer]:
        """Append output of attempts. Parts that are already stored are ignored."""

        def item(chunk: LogChunk) -> tuple[list[str], list[Any]]:
            task = chunk.task
            keys = [self.keys.task(task.task_id), self.keys.log(task.task_id, task.attempt)]
            return keys, [task.attempt, task.agent, task.boot, chunk.offset, as_bytes(chunk.text)]

        return decode_answers(self._batch("log", by, [], [], map(item, chunks)))

    def report(
        self, ends: Sequence[FinishedAttempt], by: str, *, ungated: bool = False
    ) -> list[tuple[Answer, Status | None]]:
        """Store the results of attempts: RUNNING -> a final status, or PENDING if a retry is left.

        Returns the answer and the new status for each attempt. `ungated` says that agents start without the start gate,
        so that a result also means that the attempt has started.
        """
        items = (self._end(end, milliseconds(end.seconds) if ungated else "") for end in ends)
        return _reported(self._batch("report", by, *self._for_report(), items))

    def _for_report(self) -> tuple[list[str], list[Any]]:
        limits, keys = self._limits, self.keys
        shared = [keys.pending, keys.delayed, keys.bell, keys.dead, keys.cancelling]
        return shared, [limits.lost, int(limits.longest_backoff * 1000)]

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

    def applied(self, numbers: Mapping[str, tuple[str, int]], refused: Mapping[Answer, int]) -> None:
        """Store the boot and number of the newest status update that a task-manager applied, for each agent.

        `refused` counts refused updates by answer.
        """
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            if numbers:
                pipe.hset(
                    self.keys.applied, mapping={agent: f"{boot} {number}" for agent, (boot, number) in numbers.items()}
                )
            for answer, count in refused.items():
                pipe.hincrby(self.keys.refused, answer, count)
            pipe.execute()

    def _end(self, end: FinishedAttempt, ran: str | int) -> tuple[list[str], list[Any]]:
        task, result = end.task, end.result
        exit_code = "" if result.exit_code is None else result.exit_code
        budget = _budget(result) if result.reason else ""
        return (
            [*self.keys.own(task.task_id), self.keys.log(task.task_id, task.attempt), self.keys.held_tasks(task.agent)],
            [
                task.task_id, task.attempt, task.agent, task.boot,
                result.status, result.reason or "", exit_code, result.error, result.output, result.output_bytes,
                budget, self._jitter() if budget else "", end.log.offset, as_bytes(end.log.text),
                to_json(result.proof.record()).decode() if result.proof else "",
                ran,
                result.background_ended or "",
                result.returned_json,
                "1" if result.has_artifacts else "",
                encode_warnings(warning_documents(result.warnings)) if result.warnings else "",
                milliseconds(end.seconds) if 0 < end.seconds < 2 * MAX_TIMEOUT else 0,
                to_json(result.exception).decode() if result.exception else "",
                result.gaps_json,
            ],
        )  # fmt: skip


def _unreadable(claimed: Attempt, error: CorruptTask) -> FinishedAttempt:
    log.warning("given up: %s", error, extra={"task_id": claimed.task_id, "attempt": claimed.attempt})
    return corrupt_task_result(claimed, error)


def _grants(answers: Iterable[Sequence[Any]]) -> list[Grant]:
    return [(ANSWERS[answer], _fields(flat)) for answer, flat in answers]


def _reported(answers: Iterable[Sequence[str]]) -> list[tuple[Answer, Status | None]]:
    return [(ANSWERS[one[0]], STATUSES[one[1]] if one[1] else None) for one in answers]


def _fields(flat: list[str]) -> dict[str, str]:
    texts = iter(flat)
    return dict(zip(texts, texts, strict=True))


def _budget(result: Result) -> str:
    """Return the budget that this result uses up: "retries", "lost" or "none"; '' if the result is final."""
    if result.charged:
        return "retries"
    if result.reason in ("AGENT_ERROR", "AGENT_LOST"):
        return "lost"
    return "none" if result.handed_back else ""
