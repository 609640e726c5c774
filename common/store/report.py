"""An agent reports the output and the result of an attempt. Internal."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from pydantic_core import to_json

from common.domain.attempt import FinishedAttempt, LogChunk
from common.domain.output import TailPart, as_bytes
from common.domain.result import Result
from common.domain.status import ANSWERS, STATUSES, Answer, Status
from common.domain.task_fields import MAX_TIMEOUT
from common.features import store_hooks
from common.store.base import BaseWriter, decode_answers, milliseconds
from common.store.pipelining import Pipelined
from common.store.progress import progress_argument
from common.store.scripts import ScriptCall
from common.transports.redis.client import redis_errors
from dts_client.status import warning_documents


class ReportOperations(BaseWriter):
    """Only the current attempt of a task can report; the scripts refuse all others."""

    def report(
        self, ends: Sequence[FinishedAttempt], by: str, *, ungated: bool = False
    ) -> list[tuple[Answer, Status | None]]:
        """Store the results of attempts: RUNNING -> a final status, or PENDING if a retry is left.

        Returns the answer and the new status for each attempt. `ungated` says that agents start without the start gate,
        so that a result also means that the attempt has started.
        """
        items = (self._end(end, milliseconds(end.seconds) if ungated else "") for end in ends)
        return decode_reports(self._batch("report", by, *self._for_report(), items))

    def log(self, chunks: Sequence[LogChunk], by: str) -> list[Answer]:
        """Append output of attempts. Parts that are already stored are ignored."""

        def item(chunk: LogChunk) -> tuple[list[str], list[Any]]:
            task = chunk.task
            keys = [self.keys.task(task.task_id), self.keys.log(task.task_id, task.attempt)]
            progress = progress_argument(chunk.progress)
            return keys, [task.attempt, task.agent, task.boot, chunk.offset, as_bytes(chunk.text), progress]

        # Heads come first, because a live tail can only follow a full one.
        logs = iter(self._batch("log", by, [], [], (item(chunk) for chunk in chunks if not chunk.tail)))
        parts = (self._tail(chunk, chunk.tail) for chunk in chunks if chunk.tail)
        tails = iter(self._batch("write_tail", by, [], [], parts))
        return decode_answers([next(tails if chunk.tail else logs) for chunk in chunks])

    def write_tails(self, chunks: Sequence[LogChunk], by: str) -> Pipelined[None]:
        """Like `log`, for one batch of live tails."""
        items = [self._tail(chunk, chunk.tail) for chunk in chunks if chunk.tail]
        keys = [key for own_keys, _ in items for key in own_keys]
        args = [arg for _, own_args in items for arg in own_args]
        yield ScriptCall(self._scripts, "write_tail", by, keys, args)

    def _tail(self, chunk: LogChunk, part: TailPart) -> tuple[list[str], list[Any]]:
        task = chunk.task
        keys = [self.keys.task(task.task_id), self.keys.log(task.task_id, task.attempt)]
        attempt = [task.task_id, task.attempt, task.agent, task.boot]
        return keys, [*attempt, chunk.offset, part.position, as_bytes(part.text)]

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

    def _for_report(self) -> tuple[list[str], list[Any]]:
        limits, keys = self._limits, self.keys
        shared = [keys.pending, keys.delayed, keys.bell, keys.dead, keys.cancelling]
        return shared, [limits.lost, int(limits.longest_backoff * 1000)]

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
                store_hooks.encode_warnings(warning_documents(result.warnings)) if result.warnings else "",
                milliseconds(end.seconds) if 0 < end.seconds < 2 * MAX_TIMEOUT else 0,
                to_json(result.exception).decode() if result.exception else "",
                result.gaps_json,
                progress_argument(end.progress),
            ],
        )  # fmt: skip


def decode_reports(answers: Iterable[Sequence[str]]) -> list[tuple[Answer, Status | None]]:
    """Convert the answers of the script `report`."""
    return [(ANSWERS[one[0]], STATUSES[one[1]] if one[1] else None) for one in answers]


def _budget(result: Result) -> str:
    """Return the budget that this result uses up: "retries", "lost" or "none"; '' if the result is final.

    The time of a RetryAfter follows "retries" as JSON, because an argument of its own would slow every report.
    """
    if result.charged and result.retry_after:
        return f"retries {to_json(result.retry_after.document()).decode()}"
    if result.charged:
        return "retries"
    if result.reason in ("AGENT_ERROR", "AGENT_LOST"):
        return "lost"
    return "none" if result.handed_back else ""
