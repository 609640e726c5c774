"""Reporter: decides when the steps of reporter.py run, and in which thread, so that many results share one request.

A claim is the request with which an agent takes its next tasks. On a busy agent it carries the results too, which saves
a round trip: the inbox sets `piggybacking`, and sends the results with `piggyback_results`.
"""

import logging
import threading
from collections.abc import Callable, Sequence
from typing import TypeVar

from common.clock import Clock
from common.contracts import Report
from common.domain.attempt import FinishedAttempt, LogChunk
from common.domain.errors import Unavailable
from common.process.failpoints import failpoint
from common.process.service import SLEEP_UNTIL_WOKEN, Service
from common.store import SCRIPT_BATCH_SIZE
from stage1_mvp.agent.live_tails import LiveTails
from stage1_mvp.agent.outbox import MAX_COMMAND_CHARACTERS, Outbox, chunk_length, split_by_size
from stage1_mvp.agent.reporter import ResultSender, Spooler
from stage1_mvp.agent.running_tasks import RunningAttempt, RunningAttempts

log = logging.getLogger("dts.reporter")

LIVE_OUTPUT_INTERVAL = 0.1
"""Seconds between two reports of the output of running tasks."""
IDLE_TIMEOUT = 0.3
"""How long one step waits if the agent has no tasks, in seconds.

The wait is short, so that the process can stop soon.
"""
SLOW_REPORT_SECONDS = 0.02
"""Seconds for which a report may wait for the store's answer. After that, other threads write their results to disk
without waiting for that answer.
"""
CLOSE_TIMEOUT = 5.0
"""How long a stopping agent tries to report its last results if the store is unavailable, in seconds."""
HURRIED_CLOSE_TIMEOUT = 1.0
"""The same limit after a second signal to stop."""


T = TypeVar("T")


class Reporter(Service):
    """Reports output while tasks run, and results when they end, in batches.

    The threads that ran the tasks call `report_results` to report results. The service's own steps report the starts and the
    output of tasks, and the results that `report_results` could not report. Only one thread reports results at a time; that
    thread "has the turn". Output is sent without the turn, so that no result waits for it.

    While the store is unavailable, output and results stay in the outbox, and the service tries again. `close` keeps
    trying for up to CLOSE_TIMEOUT seconds, or HURRIED_CLOSE_TIMEOUT if `hurry` is set. The Spooler must run until `close`
    has returned.
    """

    name = "reporter"
    wakeup: threading.Event

    def __init__(
        self,
        running_attempts: RunningAttempts,
        report: Report,
        outbox: Outbox,
        spooler: Spooler,
        *,
        clock: Clock,
        hurry: threading.Event,
    ) -> None:
        self._running_attempts = running_attempts
        self._report = report
        self._outbox = outbox
        self._spooler = spooler
        self._sender = ResultSender(running_attempts, report, outbox)
        self._live_tails = LiveTails(clock)
        self._clock = clock
        self._hurry = hurry
        self._report_lock = threading.Lock()
        self.wakeup = threading.Event()
        self._report_started_at = 0.0
        self._service_wants_lock = False
        """Whether the service's thread has the turn or waits for it. Other threads then leave their results to it."""
        self.piggybacking = False
        """While this is True, results wait for `piggyback_results`. Each step resets it, so results never wait for long."""
        self._piggybacked = False
        """Whether `piggyback_results` has reported results since the last step."""
        self.output_is_due: Callable[[Sequence[LogChunk]], bool] = lambda _: True
        """Internal. Returns whether to report this output now. If not, it stays in the outbox."""
        self.may_be_watched: Callable[[], bool] = lambda: True
        """Internal. Returns False if it is known that nobody follows this agent's output."""

    def report_results(self) -> None:
        """Write the results of ended attempts to disk, and report them.

        If another thread is reporting already, this call returns, and that thread reports the new results too. So a
        busy agent reports many results at once.
        """
        while self._has_results():
            if self.piggybacking or not self._try_acquire_report_lock():
                # The results are left to another thread. If the store is slow, at least save them to disk now.
                last_report_is_slow = self._clock.monotonic() > self._report_started_at + SLOW_REPORT_SECONDS
                if last_report_is_slow:
                    self._spooler.try_write_results()
                return
            try:
                # Attempts that are about to begin may end at once, too. Waiting for them pays off, because sending a
                # message costs as much as adding fifty results to it.
                self._running_attempts.wait_until_started(SLOW_REPORT_SECONDS)
                self._spooler.write_results()
                self._sender.send_all()
            except Exception:  # noqa: BLE001  # the next step gets the same error, and logs it
                return
            finally:
                self._report_lock.release()

    def piggyback_results(self, send: Callable[[Sequence[FinishedAttempt]], T]) -> T | None:
        """Write the results of ended attempts to disk, let `send` report them in one command, and return its answer.

        Returns None without calling `send` if there are no results, if they are too many or too large for one command,
        or if another thread has the turn.
        """
        if not self._try_acquire_report_lock():
            return None
        try:
            self._spooler.write_results()
            results = self._outbox.results()
            if not results or not _fit_in_one_command(results):
                self._piggybacked = False
                return None
            reply = self._sender.send(results, send)
            self._piggybacked = True
            return reply
        finally:
            self._report_lock.release()

    def hold_results(self, *, hold: bool) -> None:
        """Internal. With `hold`, let results wait for `piggyback_results`. Without it, wake the service to report the waiting
        results. Never blocks.
        """
        self.piggybacking = hold
        if not hold and self._has_results():
            self.wakeup.set()

    def step(self) -> float:
        has_attempts = self._running_attempts.wait_for_attempt(IDLE_TIMEOUT)
        piggybacked = self._piggybacked
        self._piggybacked = False
        claims_carry_results = piggybacked and self.piggybacking
        if claims_carry_results and self._all_just_started():
            # Taking the turn would split the next batch into several requests. If none follows, the next step reports.
            self._spooler.try_write_results()
            return LIVE_OUTPUT_INTERVAL / 2
        self._service_wants_lock = True
        try:
            with self._report_lock:
                self._report_started_at = self._clock.monotonic()
                # Skip tasks that have just started. Most of them end before the next step, and their result then
                # includes their start and their output.
                running = [
                    attempt
                    for attempt in self._running_attempts.running()
                    if attempt.elapsed_seconds >= LIVE_OUTPUT_INTERVAL
                ]
                self._report_started([attempt for attempt in running if not attempt.start_reported])
                self._sender.send_all()
        finally:
            self._service_wants_lock = False
            self.piggybacking = False
        # Report the results that other threads have left to this one while it had the turn.
        self.report_results()
        self._send_logs(running)
        if has_attempts:
            return LIVE_OUTPUT_INTERVAL
        if self._running_attempts.may_sleep(self.wakeup):
            return SLEEP_UNTIL_WOKEN
        # No pause is needed, because the next step begins by waiting for an attempt.
        return 0

    def close(self) -> None:
        started_at = self._clock.monotonic()
        while self._running_attempts.in_flight():
            try:
                self.step()
                # Nobody sets this event, so the wait is a plain sleep.
                self._clock.wait(threading.Event(), 0.01)
            except Unavailable as error:
                time_limit = HURRIED_CLOSE_TIMEOUT if self._hurry.is_set() else CLOSE_TIMEOUT
                if self._clock.monotonic() > started_at + time_limit:
                    self._log_unreported_results(error)
                    return
                self._clock.wait(threading.Event(), 0.2)

    def _has_results(self) -> bool:
        """Return whether any result waits to be written to disk or to be reported."""
        return self._running_attempts.has_ended_attempts() or self._outbox.has_results()

    def _all_just_started(self) -> bool:
        return all(attempt.elapsed_seconds < LIVE_OUTPUT_INTERVAL for attempt in self._running_attempts.running())

    def _try_acquire_report_lock(self) -> bool:
        """Take the turn if no other thread has it or waits for it. After True, the caller must release `_report_lock`."""
        if self._service_wants_lock:
            return False
        acquired = self._report_lock.acquire(blocking=False)
        if acquired:
            self._report_started_at = self._clock.monotonic()
        return acquired

    def _log_unreported_results(self, error: Unavailable) -> None:
        log.error(
            "%d results are not reported; the next boot will report them: %s",
            len(self._running_attempts.in_flight()),
            error,
        )

    def _report_started(self, attempts: Sequence[RunningAttempt]) -> None:
        if attempts:
            self._report.started([(attempt.task, attempt.elapsed_seconds) for attempt in attempts])
            for attempt in attempts:
                attempt.start_reported = True

    def _send_logs(self, running: Sequence[RunningAttempt]) -> None:
        heads = self._outbox.collect_output(running)
        tails = self._live_tails.read(running, watched=self.may_be_watched())
        chunks = heads + tails
        if not chunks or not self.output_is_due(chunks):
            return
        failpoint("output-read")
        # Each chunk stays in the outbox until it is reported. Reporting a chunk twice does no harm.
        for batch in split_by_size(chunks, chunk_length):
            self._report.logs(batch)
            self._outbox.remove_output(batch)
            self._live_tails.mark_reported(batch)


def _fit_in_one_command(results: Sequence[tuple[RunningAttempt, FinishedAttempt]]) -> bool:
    if len(results) > SCRIPT_BATCH_SIZE:
        return False
    output_length = sum(chunk_length(finished.log) for _, finished in results)
    return output_length <= MAX_COMMAND_CHARACTERS
