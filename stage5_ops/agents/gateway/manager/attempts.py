"""JoinedAttempts: `start`, `output` and `report`.

An agent learns nothing about other tasks: whatever is not its own is answered FENCED, whether it exists or not.
"""

import logging
from collections import Counter
from collections.abc import Sequence
from dataclasses import replace

from pydantic_core import from_json

from common.domain.attempt import Attempt, FinishedAttempt, LogChunk
from common.domain.output import MARK_WITHIN, as_bytes, as_text
from common.domain.result import LARGEST_VALUE
from common.domain.status import Answer, Status
from common.domain.task import Task
from common.process.logs import log_by_outcome
from common.store.pipelining import Pipelined
from common.store.tasks import TaskStore
from dts_client.outcomes import returned_json
from stage1_mvp.agent.store_report import stored_result_log_entries
from stage5_ops.agents.enrollment.identity_store import Identity
from stage5_ops.agents.gateway.manager.needs import JoinedNeeds
from stage5_ops.agents.gateway.manager.store import GatewayStore, OutputChunk
from stage5_ops.agents.gateway.manager.strict_scripts import AgentShells, with_strict_header
from stage5_ops.base.agent_api import protocol
from stage5_ops.base.agent_api.artifact_protocol import UPLOADED
from stage5_ops.base.agent_api.conversion import (
    end_from_wire,
    gap_note,
    log_bytes,
    progress_from_wire,
    tail_from_wire,
    task_to_wire,
)
from stage5_ops.base.agent_api.errors import Refused

log = logging.getLogger("dts.manager")

JOINED_RESULTS = "joined-ends"
"""Under this name the store's observer gets each FinishedAttempt that was stored, for metrics."""
ALWAYS_FITS = 1024
"""The smallest `outputLimit`."""


class JoinedAttempts:
    """Thread-safe; raises Refused and Unavailable."""

    def __init__(self, store: TaskStore) -> None:
        self._store, self._gateway = store, GatewayStore(store)
        self._needs = JoinedNeeds(store)
        self._shells = AgentShells(self._gateway)

    def start(self, who: Identity, request: protocol.StartRequest) -> Pipelined[protocol.StartAnswer]:
        """Store the results that the request brings, and ask the start gate."""
        attempts = [Attempt(attempt.task_id, attempt.attempt) for attempt in request.attempts]
        if request.confirm:
            confirmed = self._store.confirm(attempts, who.agent, request.boot)
            return protocol.StartAnswer(grants=[protocol.Grant(answer=_told(answer)) for answer in confirmed])
        results = yield from self._read_results(request.ends, who.agent)
        uses_sh = yield from self._shells.uses_sh(who.agent, request.boot)
        outcomes, answers = yield from self._store.report_and_start(results, attempts, who.agent, request.boot)
        reported = self._record(results, outcomes, who.agent) if results else []
        log_entries = [
            (answer, attempt.task_id, attempt.attempt) for attempt, (answer, _) in zip(attempts, answers, strict=True)
        ]
        log_by_outcome(log, "asked to start", log_entries, agent=who.agent, boot=request.boot)
        needed = yield from self._needs.of_granted([task for _, task in answers if task])
        if uses_sh:
            answers = [(answer, task and with_strict_header(task)) for answer, task in answers]
        grants = [_grant(answer, task) for answer, task in answers]
        return protocol.StartAnswer(grants=grants, ends=reported, needed=needed)

    def output(self, who: Identity, request: protocol.OutputRequest) -> Pipelined[protocol.OutputAnswer]:
        """Append output, without gaps, and up to the task's `outputLimit` and the mark at its cut."""
        chunks = []
        for number, chunk in enumerate(request.chunks):
            try:
                data = log_bytes(chunk)
            except ValueError:
                raise Refused("INVALID_BODY", f"chunks.{number}.logBase64: is not Base64") from None
            progress = progress_from_wire(chunk.progress)
            chunks.append(OutputChunk(chunk.task_id, chunk.attempt, chunk.boot, chunk.offset, data, progress))
        try:
            tails = [tail_from_wire(tail, who.agent) for tail in request.tails]
        except ValueError:
            raise Refused("INVALID_BODY", "tails: a logBase64 is not Base64") from None
        answers = []
        if chunks:
            answers = yield from self._gateway.append_output(who.agent, chunks)
        if tails:
            yield from self._store.write_tails(tails, who.agent)
        return protocol.OutputAnswer(
            chunks=[protocol.Stored(answer=answer, length=length) for answer, length in answers]
        )

    def report(self, who: Identity, request: protocol.ReportRequest) -> Pipelined[protocol.ReportAnswer]:
        """Store results, and take back attempts that have not started."""
        results = yield from self._read_results(request.ends, who.agent)
        outcomes, _ = yield from self._store.report_and_start(results, [], who.agent, request.boot)
        returned = [Attempt(attempt.task_id, attempt.attempt, who.agent, request.boot) for attempt in request.returned]
        return protocol.ReportAnswer(
            ends=self._record(results, outcomes, who.agent) if results else [],
            returned=self._release(returned, who.agent) if returned else [],
        )

    def _read_results(self, results: Sequence[protocol.End], agent: str) -> Pipelined[list[FinishedAttempt]]:
        return self._with_fitting_logs([_checked(finished, number, agent) for number, finished in enumerate(results)])

    def _record(
        self, results: Sequence[FinishedAttempt], outcomes: Sequence[tuple[Answer, Status | None]], agent: str
    ) -> list[str]:
        """Log and count how the store has answered results. Returns the answers for the agent."""
        log_by_outcome(log, "applied", stored_result_log_entries(results, outcomes))
        answers = [answer for answer, _ in outcomes]
        self._store.observe(
            JOINED_RESULTS, [finished for finished, answer in zip(results, answers, strict=True) if answer is Answer.OK]
        )
        if refused := Counter[Answer](answer for answer in answers if answer is not Answer.OK):
            self._store.record_applied_updates({}, refused)
            late = [
                (answer, finished.task.task_id, finished.task.attempt)
                for finished, answer in zip(results, answers, strict=True)
            ]
            log_by_outcome(log, f"update of {agent} refused", [entry for entry in late if not entry[0].done])
        return [answer.value if answer.done else Answer.FENCED.value for answer in answers]

    def _with_fitting_logs(self, results: Sequence[FinishedAttempt]) -> Pipelined[list[FinishedAttempt]]:
        """Cut logs at their limits, and close gaps. A result is never refused for its log."""
        fitting = list(results)
        doubtful = [at for at, finished in enumerate(results) if finished.log.offset or finished.log.end > ALWAYS_FITS]
        if not doubtful:
            return fitting
        sizes = yield from self._gateway.log_sizes([results[at].task for at in doubtful])
        for at, (have, limit) in zip(doubtful, sizes, strict=True):
            most = ALWAYS_FITS if limit is None else limit
            fitting[at] = replace(results[at], log=_fitted(results[at].log, have, most + MARK_WITHIN))
        return fitting

    def _release(self, attempts: Sequence[Attempt], agent: str) -> list[str]:
        back = self._store.release_unstarted(attempts, agent)
        done = [(f"now {status}", task.task_id, task.attempt) for task, answer, status in back if answer.done]
        log_by_outcome(log, "handed back", done)
        taken = {entry[1:] for entry in done}
        return [(Answer.OK if attempt[:2] in taken else Answer.FENCED).value for attempt in attempts]


def _grant(answer: Answer, task: Task | None) -> protocol.Grant:
    if task is None:
        return protocol.Grant(answer=_told(answer))
    return protocol.Grant(answer=_told(answer), task=task_to_wire(task), secret_values=dict(task.secret_values) or None)


def _told(answer: Answer) -> str:
    # The start gate answers STALE_STATE and FULL only to the attempt's own boot.
    return (answer if answer.done or answer in (Answer.STALE_STATE, Answer.FULL) else Answer.FENCED).value


def _checked(finished: protocol.End, number: int, agent: str) -> FinishedAttempt:
    """Convert a result. Its value is written again, because every reader of the task parses it."""
    if finished.returned_json not in ("", UPLOADED):
        try:
            value = returned_json(from_json(finished.returned_json, allow_inf_nan=False), LARGEST_VALUE)
        except ValueError:
            limits = f"at most {LARGEST_VALUE:,} bytes and 100 levels, with finite numbers"
            raise Refused("INVALID_BODY", f"ends.{number}.returnedJson: must be JSON of {limits}") from None
        finished = finished.model_copy(update={"returned_json": value})
    try:
        return end_from_wire(finished, agent)
    except ValueError:
        raise Refused("INVALID_BODY", f"ends.{number}.logBase64: is not Base64") from None


def _fitted(rest: LogChunk, have: int, most: int) -> LogChunk:
    """Return the end of a log so that it follows the `have` bytes that are stored, and ends at `most` or before."""
    offset, data = rest.offset, as_bytes(rest.text)
    if offset > have:
        offset, data = have, f"{gap_note(offset - have)}\n".encode()[: offset - have] + data
    return LogChunk(rest.task, offset, as_text(data[: max(0, most - offset)]))
