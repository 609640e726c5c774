"""An agent reports the output and the result of an attempt.

The head of a log is the start of the output. Once the head is full, the newest output of a running attempt is stored
in a ring, the live tail.
"""

from collections.abc import Iterable, Mapping, Sequence

from pydantic_core import to_json

from common.domain.attempt import FinishedAttempt, LogChunk
from common.domain.output import TailPart, as_bytes
from common.domain.result import Result
from common.domain.status import ANSWERS, STATUSES, Answer, Status
from common.domain.task_fields import MAX_TIMEOUT
from common.features import store_hooks
from common.redis_client.when_full import write_when_full
from common.store.base import BaseWriter, ScriptInput, decode_answers, join_inputs, milliseconds
from common.store.pipelining import Pipelined
from common.store.progress import encode_progress_argument
from common.store.scripts import ScriptCall
from dts_client.status import warning_documents


class ReportOperations(BaseWriter):
    """Only the current attempt of a task can report; the scripts refuse all others."""

    def report(
        self, results: Sequence[FinishedAttempt], actor: str, *, start_is_unrecorded: bool = False
    ) -> list[tuple[Answer, Status | None]]:
        """Store the results of attempts: RUNNING -> a final status, or PENDING if a retry is left.

        Returns the store's reply (like OK) and the task's new status for each attempt. `actor` names the caller in the
        task's history. Set `start_is_unrecorded` if the store may not know yet that the attempts have started.
        """
        keys, args = self._encode_report_header()
        items = (self._encode_result(finished, start_is_unrecorded=start_is_unrecorded) for finished in results)
        return decode_reports(self._call_in_batches("report", actor, keys, args, items))

    def log(self, chunks: Sequence[LogChunk], actor: str) -> list[Answer]:
        """Append output of attempts. Parts that are already stored are ignored."""
        heads = (self._encode_head(chunk) for chunk in chunks if not chunk.tail)
        tails = (self._encode_tail(chunk, chunk.tail) for chunk in chunks if chunk.tail)
        # The head of a log is written first, because the store accepts a live tail only once the head is full.
        head_answers = iter(self._call_in_batches("log", actor, [], [], heads))
        tail_answers = iter(self._call_in_batches("write_tail", actor, [], [], tails))
        answers = []
        for chunk in chunks:
            if chunk.tail:
                answers.append(next(tail_answers))
            else:
                answers.append(next(head_answers))
        return decode_answers(answers)

    def write_tails(self, chunks: Sequence[LogChunk], actor: str) -> Pipelined[None]:
        """Like `log`, for one batch of live tails."""
        keys, args = join_inputs(self._encode_tail(chunk, chunk.tail) for chunk in chunks if chunk.tail)
        yield ScriptCall(self._scripts, "write_tail", actor, keys, args)

    def _encode_head(self, chunk: LogChunk) -> ScriptInput:
        """Return the keys and arguments with which the script `log` appends this chunk to its log."""
        task = chunk.task
        keys = [self.keys.task(task.task_id), self.keys.log(task.task_id, task.attempt)]
        progress = encode_progress_argument(chunk.progress)
        return keys, [task.attempt, task.agent, task.boot, chunk.offset, as_bytes(chunk.text), progress]

    def _encode_tail(self, chunk: LogChunk, part: TailPart) -> ScriptInput:
        """Return the keys and arguments with which the script `write_tail` stores this part of a live tail."""
        task = chunk.task
        keys = [self.keys.task(task.task_id), self.keys.log(task.task_id, task.attempt)]
        attempt = [task.task_id, task.attempt, task.agent, task.boot]
        return keys, [*attempt, chunk.offset, part.position, as_bytes(part.text)]

    def record_applied_updates(self, numbers: Mapping[str, tuple[str, int]], refused: Mapping[Answer, int]) -> None:
        """Record which status updates a task-manager has applied, and how many the store has refused.

        `numbers` maps each agent to (boot id, sequence number) of its newest applied update.
        `refused` maps each reason for a refusal, like STALE_STATE, to the number of refused updates.
        """
        # A full Redis must take these too, or no later update would be applied, not even the result of a cancel.
        newest = [text for agent, (boot_id, number) in numbers.items() for text in (agent, f"{boot_id} {number}")]
        if newest:
            write_when_full(self._redis, "HSET", self.keys.applied_updates, *newest)
        for answer, count in refused.items():
            write_when_full(self._redis, "HINCRBY", self.keys.refused_updates, answer, str(count))

    def _encode_report_header(self) -> ScriptInput:
        """Return the keys and arguments that all results in a call of the script `report` share."""
        keys = [self.keys.pending, self.keys.delayed, self.keys.pending_wakeup, self.keys.dead, self.keys.cancelling]
        max_lost_agents = self._limits.lost
        max_backoff_ms = int(self._limits.longest_backoff * 1000)
        return keys, [max_lost_agents, max_backoff_ms]

    def _encode_result(self, finished: FinishedAttempt, *, start_is_unrecorded: bool = False) -> ScriptInput:
        """Return the keys and arguments of one result for the script `report`. A value that is not set becomes ''."""
        task = finished.task
        result = finished.result
        exit_code = "" if result.exit_code is None else result.exit_code
        retry_budget = _encode_retry_budget(result)
        # Only a result that may be retried has a retry budget. The jitter varies the wait before that retry.
        jitter = self._jitter() if retry_budget else ""
        termination_proof = to_json(result.proof.record()).decode() if result.proof else ""
        # If the store may have no record of the attempt's start, it computes the start time from this value.
        ms_since_start = milliseconds(finished.seconds) if start_is_unrecorded else ""
        killed_background_processes = result.background_ended or ""
        masked_or_missing_parts = result.gaps_json  # of the returned value
        has_artifacts = "1" if result.has_artifacts else ""
        exception = to_json(result.exception).decode() if result.exception else ""
        warnings = ""
        if result.warnings:
            warnings = store_hooks.encode_warnings(warning_documents(result.warnings))
        duration_ms = 0
        # No attempt can run for that long, so a larger value counts as unknown.
        if 0 < finished.seconds < 2 * MAX_TIMEOUT:
            duration_ms = milliseconds(finished.seconds)
        keys = [
            *self.keys.task_and_history(task.task_id),
            self.keys.log(task.task_id, task.attempt),
            self.keys.in_flight_tasks(task.agent),
        ]
        args = [
            task.task_id, task.attempt, task.agent, task.boot,
            result.status, result.reason or "", exit_code, result.error, result.output, result.output_bytes,
            retry_budget, jitter, finished.log.offset, as_bytes(finished.log.text),
            termination_proof, ms_since_start, killed_background_processes, result.returned_json, has_artifacts,
            warnings, duration_ms, exception, masked_or_missing_parts, encode_progress_argument(finished.progress),
        ]  # fmt: skip
        return keys, args


def decode_reports(answers: Iterable[Sequence[str]]) -> list[tuple[Answer, Status | None]]:
    """Convert each reply of the script `report` to an answer and the task's new status, if it has one."""
    reports = []
    for reply in answers:
        answer = ANSWERS[reply[0]]
        new_status = STATUSES[reply[1]] if reply[1] else None
        reports.append((answer, new_status))
    return reports


def _encode_retry_budget(result: Result) -> str:
    """Return which retry budget this result uses, as an argument for the Redis script.

    - "retries": the task itself failed.
    - "lost": its agent failed.
    - "none": the agent gave the task back, so it runs again without using a budget.
    - "": the result is final, and the task does not run again.
    """
    if not result.reason:
        return ""
    is_retryable_task_failure = result.charged
    if is_retryable_task_failure and result.retry_after:
        # The task has chosen the time of its retry. That is appended here, as another argument would slow every report.
        return f"retries {to_json(result.retry_after.document()).decode()}"
    if is_retryable_task_failure:
        return "retries"
    if result.reason in ("AGENT_ERROR", "AGENT_LOST"):
        return "lost"
    if result.handed_back:
        return "none"
    return ""
