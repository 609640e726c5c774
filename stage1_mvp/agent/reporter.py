"""Reports the output and the results of an agent's tasks, and keeps them until they are stored.

A result goes from the Spooler, which writes it to disk, by way of the Outbox to the Reporter.
"""

import logging
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, TypeVar

from common.clock import Clock
from common.contracts import Report
from common.domain.attempt import Attempt, FinishedAttempt, LogChunk
from common.domain.errors import Unavailable
from common.domain.result import Result
from common.domain.status import Answer, Status
from common.domain.task import Task
from common.process.failpoints import failpoint
from common.process.logs import log_by_outcome, task_fields
from common.process.service import UNTIL_WOKEN, Service
from common.store import BATCH
from stage1_mvp.agent.running_tasks import RunningTask, RunningTasks
from stage1_mvp.agent.safety.spool import Spool

if TYPE_CHECKING:
    from common.store.tasks import TaskStore

log = logging.getLogger("dts.reporter")

LIVE_EVERY = 0.1
"""Seconds between two reports of the output of running tasks."""
IDLE = 0.3
"""How long one step waits if the agent has no tasks, in seconds. It is short, so that the process can stop soon."""
SLOW = 0.02
"""If the store takes longer to answer, further results are written to disk meanwhile. In seconds."""
BATCH_CHARACTERS = 4_194_304
"""The most characters of output in one batch. Redis can't renew a lease while it stores a batch."""
COMMAND_CHARACTERS = 1_048_576
"""The most characters of output in one Redis command, so that it is answered in time on a slow network."""
CLOSE_WITHIN, HURRIED_CLOSE_WITHIN = 5.0, 1.0
"""How long a stopping agent tries to report its last results if the store is unavailable, in seconds."""

T = TypeVar("T")
TIDY_EVERY = 0.3
"""Seconds between two steps of the Spooler."""
EMPTIED_WITHIN = 0.05
"""How long to wait until a file that has become large can be emptied, in seconds."""


class Outbox:
    """The Spooler adds results, the Reporter sends and removes them. Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._changed = threading.Condition(self._lock)
        self._chunks: list[LogChunk] = []
        self._ended: dict[RunningTask, FinishedAttempt] = {}

    def read(self, running: Iterable[RunningTask]) -> list[LogChunk]:
        """Read new output of these attempts. Returns all output that is not reported yet."""
        with self._lock:
            for run in running:
                # The rest of the output is part of the result.
                offset, text = run.output.drain() if run.result is None else (0, "")
                if text:
                    self._chunks.append(LogChunk(run.task, offset, text))
            return list(self._chunks)

    def remove_output(self, chunks: Sequence[LogChunk]) -> None:
        """Remove output that is reported."""
        done = set(map(id, chunks))
        with self._lock:
            self._chunks = [chunk for chunk in self._chunks if id(chunk) not in done]

    def finish(self, run: RunningTask, result: Result) -> FinishedAttempt:
        """Return the result with all output that is not reported yet."""
        with self._lock:
            offset, text = run.output.finish()
            if self._chunks and (own := [chunk for chunk in self._chunks if chunk.task is run.task]):
                # Some of it may be on its way now. Reporting it twice does no harm.
                self._chunks = [chunk for chunk in self._chunks if chunk.task is not run.task]
                offset, text = own[0].offset, "".join(chunk.text for chunk in own) + text
        if run.output.total:
            output = run.output.excerpt(run.task.spec.output_encoding)
            result = result.with_output(output, run.output.total)
        return FinishedAttempt(run.task, result, LogChunk(run.task, offset, text), run.seconds)

    def add(self, ends: Mapping[RunningTask, FinishedAttempt]) -> None:
        """Add results."""
        with self._lock:
            self._ended |= ends

    def some(self) -> bool:
        """Return whether there are results."""
        return bool(self._ended)

    def results(self) -> list[tuple[RunningTask, FinishedAttempt]]:
        """Return all results that are not reported yet."""
        with self._lock:
            return list(self._ended.items())

    def remove_results(self, runs: Iterable[RunningTask]) -> None:
        """Remove results that are reported."""
        with self._lock:
            for run in runs:
                del self._ended[run]
            if not self._ended:
                self._changed.notify_all()

    def empty(self, seconds: float = 0.0) -> bool:
        """Return whether all results are reported. Waits up to `seconds` for that."""
        with self._lock:
            return not self._ended or self._changed.wait_for(lambda: not self._ended, seconds)


class Spooler(Service):
    """Writes results to disk before it passes them on to the Reporter, so that no crash loses them.

    It never waits for the store: that may accept requests and not answer.
    """

    name = "spooler"

    def __init__(self, runs: RunningTasks, spool: Spool, outbox: Outbox) -> None:
        self._runs, self._spool, self._outbox = runs, spool, outbox
        self._turn, self.wakeup = threading.Lock(), threading.Event()

    def write(self) -> None:
        """Write what has ended. Thread-safe."""
        with self._turn:
            self._keep(self._runs.take_ended())
        self.offer()

    def offer(self) -> None:
        """Write what has ended, without waiting: if another thread writes now, that one continues with this."""
        while self._runs.some_ended() and self._turn.acquire(blocking=False):
            try:
                self._keep(self._runs.take_ended())
            finally:
                self._turn.release()

    def step(self) -> float:
        # Before the write, which then empties the file.
        quiet = self._runs.quiet(self.wakeup)
        self.write()
        return UNTIL_WOKEN if quiet else TIDY_EVERY

    def close(self) -> None:
        with self._turn:
            self._keep(self._runs.take_ended())
            self._spool.close()

    def _keep(self, ended: Sequence[tuple[RunningTask, Result]]) -> None:
        # Only whoever has the turn adds results. So if there are none now, all that the file contains are stored.
        if self._outbox.empty(EMPTIED_WITHIN if self._spool.large else 0):
            self._spool.settle()
        if not ended:
            self._spool.tidy()
            return
        failpoint("task-ended")
        ends = {run: self._outbox.finish(run, result) for run, result in ended}
        self._spool.keep(list(ends.values()))
        self._outbox.add(ends)


class Reporter(Service):
    """Reports output while tasks run, and results when they end, in batches.

    The threads that ran the tasks call `deliver` to report results. The service's own steps report all else, and what
    `deliver` could not.

    While the store is unavailable, both stay in the outbox, and it tries again. `close` reports the rest, for up to
    CLOSE_WITHIN seconds, or HURRIED_CLOSE_WITHIN if `hurry` is set. The Spooler must run until then.
    """

    name = "reporter"

    def __init__(
        self,
        runs: RunningTasks,
        report: Report,
        outbox: Outbox,
        spooler: Spooler,
        *,
        clock: Clock,
        hurry: threading.Event,
    ) -> None:
        self._runs, self._report, self._outbox, self._spooler = runs, report, outbox, spooler
        self._clock, self._hurry = clock, hurry
        self._turn, self.wakeup = threading.Lock(), threading.Event()
        self._turn_since = 0.0
        self._own_turn = False
        """Whether the service itself has the turn or waits for it. Others then leave their results to it."""
        self.claim_follows = False
        """Set it to let results wait for `deliver_by`. The next step resets it, so no result waits longer."""

    def deliver(self) -> None:
        """Write and report what has ended. If another thread does that already, it continues with this.

        So a busy agent reports many results at once.
        """
        while self._runs.some_ended() or self._outbox.some():
            if self.claim_follows or self._own_turn or not self._turn.acquire(blocking=False):
                if self._clock.monotonic() > self._turn_since + SLOW:
                    self._spooler.offer()
                return
            self._turn_since = self._clock.monotonic()
            try:
                # Those may end at once, too. A message costs as much as fifty results in it.
                self._runs.wait_begun(SLOW)
                self._spooler.write()
                self._send_ends()
            except Exception:  # noqa: BLE001  # the next step meets the same error, and logs it
                return
            finally:
                self._turn.release()

    def deliver_by(self, send: Callable[[Sequence[FinishedAttempt]], T]) -> T | None:
        """Write what has ended, and let `send` report it in one command. Returns what `send` returns.

        Returns None if nothing has ended, if it is too much for one command, or if another thread has the turn.
        """
        if self._own_turn or not self._turn.acquire(blocking=False):
            return None
        self._turn_since = self._clock.monotonic()
        try:
            self._spooler.write()
            ends = self._outbox.results()
            fits = 0 < len(ends) <= BATCH and sum(_size(end.log) for _, end in ends) <= COMMAND_CHARACTERS
            return self._send(ends, send) if fits else None
        finally:
            self._turn.release()

    def step(self) -> float:
        busy = self._runs.wait_held(IDLE)
        self._own_turn = True
        try:
            with self._turn:
                self._turn_since = self._clock.monotonic()
                # Most tasks that have just started end before the next step, and their result reports everything.
                running = [run for run in self._runs.running() if run.seconds >= LIVE_EVERY]
                self._report_started([run for run in running if not run.start_reported])
                self._send_logs(running)
                self._send_ends()
        finally:
            self._own_turn = self.claim_follows = False
        self.deliver()
        if busy:
            return LIVE_EVERY
        return UNTIL_WOKEN if self._runs.quiet(self.wakeup) else 0

    def close(self) -> None:
        began = self._clock.monotonic()
        while self._runs.held():
            try:
                self.step()
                self._clock.wait(threading.Event(), 0.01)
            except Unavailable as error:
                if self._clock.monotonic() > began + (HURRIED_CLOSE_WITHIN if self._hurry.is_set() else CLOSE_WITHIN):
                    self._give_up(error)
                    return
                self._clock.wait(threading.Event(), 0.2)

    def _give_up(self, error: Unavailable) -> None:
        log.error("%d results are not reported; the next boot will report them: %s", len(self._runs.held()), error)

    def _send_ends(self) -> None:
        for portion in _batches(self._outbox.results(), lambda end: len(end[1].log.text)):
            self._send(portion, self._report.finished)

    def _send(
        self, ends: Sequence[tuple[RunningTask, FinishedAttempt]], send: Callable[[Sequence[FinishedAttempt]], T]
    ) -> T:
        failpoint("end-spooled")
        answer = send([finished for _, finished in ends])
        failpoint("end-reported")
        runs = [run for run, _ in ends]
        self._outbox.remove_results(runs)
        self._runs.drop(runs)
        return answer

    def _report_started(self, runs: Sequence[RunningTask]) -> None:
        if runs:
            self._report.started([(run.task, run.seconds) for run in runs])
            for run in runs:
                run.start_reported = True

    def _send_logs(self, running: Sequence[RunningTask]) -> None:
        chunks = self._outbox.read(running)
        if chunks:
            failpoint("output-read")
        # Each part stays in the outbox until it is reported. Reporting it twice does no harm.
        for portion in _batches(chunks, _size):
            self._report.logs(portion)
            self._outbox.remove_output(portion)


class StoreReport:
    """Report that writes to the store (stages 1 and 2)."""

    def __init__(self, store: "TaskStore", agent: str) -> None:
        self._store, self._agent = store, agent

    def started(self, attempts: Sequence[tuple[Task | Attempt, float]]) -> None:
        """Do nothing: the store has recorded the start when it gave permission."""

    def returned(self, attempts: Sequence[Task | Attempt]) -> None:
        for task, answer, after in self._store.hand_back(attempts, self._agent):
            if answer is Answer.OK:
                log.info("returned: now %s", after, extra={"task_id": task.task_id, "attempt": task.attempt})

    def logs(self, chunks: Sequence[LogChunk]) -> None:
        for portion in _batches(
            (piece for chunk in chunks for piece in chunk.pieces(COMMAND_CHARACTERS)), _size, COMMAND_CHARACTERS
        ):
            self._store.log(portion, self._agent)

    def finished(self, ends: Sequence[FinishedAttempt]) -> None:
        """Store results. Long output is stored before its result, so that an ended task has all its output."""
        long = [end.log for end in ends if _size(end.log) > COMMAND_CHARACTERS]
        if long:
            self.logs(long)
            ends = [end.without_log() if _size(end.log) > COMMAND_CHARACTERS else end for end in ends]
        log_answers(ends, self._store.report(ends, self._agent))


def log_answers(ends: Sequence[FinishedAttempt], answers: Sequence[tuple[Answer, Status | None]]) -> None:
    """Log how the store has answered these results."""
    if log.isEnabledFor(logging.INFO):
        log_by_outcome(log, "reported", stored(ends, answers))
    for end, (answer, status) in zip(ends, answers, strict=True):
        if answer not in (Answer.OK, Answer.SAME):
            # Another attempt has begun, or the task was cancelled. This result does not count.
            log.warning("report refused: %s, the task is %s", answer, status, extra=task_fields([_of(end)]))


def stored(
    ends: Iterable[FinishedAttempt], answers: Iterable[tuple[Answer, Status | None]]
) -> list[tuple[str, str, int]]:
    """Return (outcome, task id, attempt) of each stored result, for log_by_outcome."""
    return [
        (end.result.status if status == end.result.status else f"{end.result.status}, now {status}", *_of(end))
        for end, (answer, status) in zip(ends, answers, strict=True)
        if answer is Answer.OK
    ]


def _of(end: FinishedAttempt) -> tuple[str, int]:
    return end.task.task_id, end.task.attempt


def _size(chunk: LogChunk) -> int:
    return len(chunk.text)


def _batches(items: Iterable[T], size: Callable[[T], int], enough: int = BATCH_CHARACTERS) -> Iterator[list[T]]:
    portion: list[T] = []
    total = 0
    for item in items:
        portion.append(item)
        total += size(item)
        if total >= enough:
            yield portion
            portion, total = [], 0
    if portion:
        yield portion
