"""Reporter: decides when the steps of reporter.py run, and in which thread, so that many results share one request."""

import logging
import threading
from collections.abc import Callable, Sequence
from typing import TypeVar

from common.clock import Clock
from common.contracts import Report
from common.domain.attempt import FinishedAttempt
from common.domain.errors import Unavailable
from common.process.failpoints import failpoint
from common.process.service import UNTIL_WOKEN, Service
from common.store import BATCH
from stage1_mvp.agent.outbox import COMMAND_CHARACTERS, Outbox, batches, characters
from stage1_mvp.agent.reporter import ResultSender, Spooler
from stage1_mvp.agent.running_tasks import RunningTask, RunningTasks

log = logging.getLogger("dts.reporter")

LIVE_EVERY = 0.1
"""Seconds between two reports of the output of running tasks."""
IDLE = 0.3
"""How long one step waits if the agent has no tasks, in seconds. It is short, so that the process can stop soon."""
SLOW = 0.02
"""If the store takes longer to answer, further results are written to disk meanwhile. In seconds."""
CLOSE_WITHIN, HURRIED_CLOSE_WITHIN = 5.0, 1.0
"""How long a stopping agent tries to report its last results if the store is unavailable, in seconds."""


T = TypeVar("T")


class Reporter(Service):
    """Reports output while tasks run, and results when they end, in batches.

    The threads that ran the tasks call `deliver` to report results. The service's own steps report all else, and what
    `deliver` could not.

    While the store is unavailable, both stay in the outbox, and it tries again. `close` reports the rest, for up to
    CLOSE_WITHIN seconds, or HURRIED_CLOSE_WITHIN if `hurry` is set. The Spooler must run until then.
    """

    name = "reporter"
    wakeup: threading.Event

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
        self._sender = ResultSender(runs, report, outbox)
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
                self._sender.send_all()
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
            fits = 0 < len(ends) <= BATCH and sum(characters(end.log) for _, end in ends) <= COMMAND_CHARACTERS
            return self._sender.send(ends, send) if fits else None
        finally:
            self._turn.release()

    def hold_results(self, *, hold: bool) -> None:
        """Internal. Let results wait for `deliver_by`, or let the service report those that wait. Never blocks."""
        self.claim_follows = hold
        if not hold and (self._runs.some_ended() or self._outbox.some()):
            self.wakeup.set()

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
                self._sender.send_all()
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
        for portion in batches(chunks, characters):
            self._report.logs(portion)
            self._outbox.remove_output(portion)
