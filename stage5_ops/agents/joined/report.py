"""GatewayReport: sends output and results to the server, in requests that proxies let through."""

import contextlib
import logging
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from common.domain.attempt import Attempt, FinishedAttempt, LogChunk
from common.domain.batches import batches
from common.domain.messages import split_batches
from common.domain.status import Answer
from common.domain.task import Task
from common.process.logs import log_by_outcome, task_fields
from stage5_ops.agents.joined.client import GatewayClient, Revoked
from stage5_ops.base.agent_api import protocol
from stage5_ops.base.agent_api.conversion import (
    attempt_ids,
    chunk_from_wire,
    chunk_to_wire,
    end_to_wire,
    gap_filler,
    tail_to_wire,
)
from stage5_ops.base.agent_api.errors import Refused
from stage5_ops.base.agent_api.protocol import MAX_BATCH, Chunk, End, Stored

log = logging.getLogger("dts.reporter")

LARGEST, SMALLEST = 786_432, 12_288
"""The size of a request in bytes: at first, which is below nginx's limit, and at least, after a proxy refused some."""
WIDEST = 6
"""How many bytes of JSON a character of output can take."""


class GatewayReport:
    """A contracts.Report. What the server refuses is logged and dropped, so that it never blocks later reports."""

    def __init__(self, client: GatewayClient, boot: str) -> None:
        self._client, self._boot = client, boot
        self._largest = LARGEST

    def started(self, attempts: Sequence[tuple[Task | Attempt, float]]) -> None:
        """Do nothing: the server has recorded the start when it gave permission."""

    def returned(self, attempts: Sequence[Task | Attempt]) -> None:
        ids = attempt_ids((attempt.task_id, attempt.attempt) for attempt in attempts)
        with contextlib.suppress(Revoked):
            for batch in batches(ids, MAX_BATCH):
                request = protocol.ReportRequest(boot=self._boot, returned=batch)
                self._client.call(protocol.REPORT, request)

    def logs(self, chunks: Sequence[LogChunk]) -> None:
        # Checked first, or all that has piled up in an outage would be converted again and again.
        self._client.output_backoff.check()
        with contextlib.suppress(Revoked):
            self._send_logs(_merged(chunk for chunk in chunks if not chunk.tail))
            self._send_tails([chunk for chunk in chunks if chunk.tail])

    def finished(self, results: Sequence[FinishedAttempt]) -> None:
        """Long output is sent before its result, because the server takes output only while an attempt runs."""
        if not results:
            return
        self._client.backoff.check()
        with contextlib.suppress(Revoked):
            for batch in _batches(map(self._with_short_log, results), self._largest):
                self._send_results(batch)

    def _with_short_log(self, finished: FinishedAttempt) -> End:
        """Convert a result. If its output does not fit into the same request, send that now."""
        max_bytes = self._largest // 2
        if len(finished.log.text) <= max_bytes:
            whole = end_to_wire(finished)
            if len(finished.log.text) * WIDEST <= max_bytes or len(whole.encode()) <= max_bytes:
                return whole
        self.logs([finished.log])
        return end_to_wire(finished.without_log())

    def _send_logs(self, chunks: Sequence[LogChunk]) -> None:
        done: dict[tuple[str, int], float] = {}
        """Up to which offset nothing has to be sent. So after a cut connection, a long log goes on where it was."""
        largest = self._largest
        pieces = (
            chunk_to_wire(piece)
            for chunk in chunks
            for piece in chunk.pieces(largest // WIDEST)
            if piece.progress or piece.end > done.get((piece.task.task_id, piece.task.attempt), 0)
        )
        try:
            for batch in _batches(pieces, largest):
                for chunk, stored in zip(batch, self._store(batch), strict=True):
                    done[chunk.task_id, chunk.attempt] = self._settle(chunk, stored)
        except Refused as error:
            if self._shrink(error):
                self._send_logs(chunks)
            else:
                log.error("output is lost, because it was refused: %s", error)  # noqa: TRY400

    def _send_tails(self, chunks: Sequence[LogChunk]) -> None:
        pieces = (piece for chunk in chunks for piece in chunk.pieces(self._largest // WIDEST))
        try:
            for batch in _batches((tail_to_wire(piece, piece.tail) for piece in pieces if piece.tail), self._largest):
                self._client.call(protocol.OUTPUT, protocol.OutputRequest(chunks=[], tails=batch))
        except Refused as error:
            if self._shrink(error):
                self._send_tails(chunks)
            else:
                log.warning("the newest output was refused: %s", error)

    def _store(self, chunks: list[Chunk]) -> list[Stored]:
        return self._client.call(protocol.OUTPUT, protocol.OutputRequest(chunks=chunks)).chunks

    def _settle(self, chunk: Chunk, stored: Stored) -> float:
        """Return up to which offset the server needs no more of this log."""
        attempt = Attempt(chunk.task_id, chunk.attempt, boot=chunk.boot)
        if stored.answer == "GAP":
            # Ask again, because the gap before an earlier part of the same request may have been filled meanwhile.
            (stored,) = self._store([chunk])
        if stored.answer == "GAP":
            # The store has lost output that it had confirmed, and that is not here any more either.
            for piece in LogChunk(attempt, stored.length, gap_filler(chunk.offset - stored.length)).pieces(SMALLEST):
                self._store([chunk_to_wire(piece)])
            (stored,) = self._store([chunk])
        return stored.length if stored.answer == "OK" else float("inf")

    def _send_results(self, results: list[End], *, bare: bool = False) -> None:
        try:
            answers = self._client.call(protocol.REPORT, protocol.ReportRequest(boot=self._boot, ends=results)).ends
        except Refused as error:
            if len(results) > 1:
                self._send_results(results[: len(results) // 2])
                self._send_results(results[len(results) // 2 :])
            else:
                self._refused(results[0], error, bare=bare)
            return
        log_answers(results, answers)

    def _refused(self, finished: End, error: Refused, *, bare: bool) -> None:
        """Report as much of a result as the server takes: with its status stored, the task doesn't run again."""
        if bare:
            log.error("a result is lost, because it was refused: %s", error, extra=_about(finished))
        elif text := chunk_from_wire(finished, "").text:
            rest = LogChunk(Attempt(finished.task_id, finished.attempt, boot=finished.boot), finished.offset, text)
            self._send_logs([rest])
            self._send_results([finished.model_copy(update={"offset": rest.end, "log": "", "log_base64": None})])
        else:
            log.error("a result was refused, and is reported without its details: %s", error, extra=_about(finished))
            warning = f"warning: the details of this result were refused: {error}"
            details = {"error": warning, "result": "", "returned_json": "", "exception": None, "proof": None}
            self._send_results([finished.model_copy(update=details)], bare=True)

    def _shrink(self, error: Refused) -> bool:
        """Return whether smaller requests may pass, and use those from now on."""
        if error.code != "TOO_LARGE" or self._largest <= SMALLEST:
            return False
        self._largest //= 4
        log.warning("%s; requests now have at most %d bytes", error, self._largest)
        return True


def log_answers(results: Sequence[End], answers: Sequence[str]) -> None:
    """Log how the server has answered these results."""
    outcomes = [
        (finished, answer in (Answer.OK, Answer.SAME)) for finished, answer in zip(results, answers, strict=True)
    ]
    if log.isEnabledFor(logging.INFO):
        log_by_outcome(log, "reported", [(e.status, e.task_id, e.attempt) for e, stored in outcomes if stored])
    for finished, stored in outcomes:
        if not stored:
            log.warning("report refused: this is no longer the task's current attempt", extra=_about(finished))


def _about(finished: End) -> dict[str, object]:
    return dict(task_fields([(finished.task_id, finished.attempt)]))


def _merged(chunks: Iterable[LogChunk]) -> list[LogChunk]:
    """Join the parts of each log that follow each other. An outage leaves thousands of small ones."""
    runs: list[list[LogChunk]] = []
    last: dict[tuple[str, int], list[LogChunk]] = {}
    for chunk in chunks:
        key = chunk.task.task_id, chunk.task.attempt
        if chunk.progress:
            runs.append([chunk])
            continue
        if key not in last or last[key][-1].end != chunk.offset:
            last[key] = []
            runs.append(last[key])
        last[key].append(chunk)
    return [replace(run[0], text="".join(chunk.text for chunk in run)) for run in runs]


def _batches[C: Chunk](items: Iterable[C], largest: int) -> Iterator[list[C]]:
    """Group items into lists of at most `largest` bytes of JSON, unless one item alone is larger."""
    return split_batches(items, lambda item: len(item.encode()), largest, MAX_BATCH)
