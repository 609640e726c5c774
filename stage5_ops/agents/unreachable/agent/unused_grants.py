"""UnusedGrants: gives back attempts that the store may count as RUNNING, although they never started here.

The answer to a grant can be lost, and the attempt then be cancelled, drained or refused. A refusal can also overtake an
earlier request, which is granted after it. The leader takes other such attempts back, but not those with
`onAgentLost: wait`: only their agent knows that they don't run.
"""

import threading
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

from common.clock import Clock
from common.contracts import Report
from common.domain.attempt import Attempt, FinishedAttempt, LogChunk
from common.domain.result import NOT_STARTED, Reason, failure
from common.domain.status import Answer
from common.process.service import Service, next_tick
from stage2_zk.agent.inbox import AssignedAttempts, RequestStart

CHECK_INTERVAL = 1.0
"""Seconds between two steps."""
PATIENCE = 3.0
"""Seconds from the last request until an attempt is released. By then the leader has dispatched it again."""
IN_DOUBT = (Answer.FENCED, Answer.STALE_STATE, Answer.FULL)
"""The refusals after which the gate may still grant the attempt, or may have granted it."""
UNUSED = replace(
    failure(Reason.FENCED, "it did not start, because the permission did not reach its agent"), proof=NOT_STARTED
)


class UnusedGrants(Service):
    """Use its `start` for the start gate. `in_flight` returns the running and unreported attempts. Thread-safe."""

    name = "unused-grants"
    _report: Report

    def __init__(
        self, start: RequestStart, assigned: AssignedAttempts, in_flight: Callable[[], set[Attempt]], clock: Clock
    ) -> None:
        self._start, self._assigned, self._in_flight, self._clock = start, assigned, in_flight, clock
        self._lock = threading.Lock()
        self._in_doubt: dict[Attempt, float] = {}
        """Attempts that were asked for and not granted, and when each is given back."""

    def reporting(self, report: Report) -> Sequence[Service]:
        """Return the services to start, which use this report."""
        self._report = report
        return [self]

    def start(self, attempts: Sequence[Attempt], agent: str, boot: str) -> Sequence[tuple[Answer, dict[str, Any]]]:
        """Ask the start gate, and remember the attempts whose answer is in doubt."""
        try:
            answers = self._start(attempts, agent, boot)
        except Exception:
            self._note(attempts, in_doubt=attempts)
            raise
        self._note(
            attempts, [attempt for attempt, (answer, _) in zip(attempts, answers, strict=True) if answer in IN_DOUBT]
        )
        return answers

    def step(self) -> float:
        now = self._clock.monotonic()
        with self._lock:
            due = [attempt for attempt, at in self._in_doubt.items() if at <= now]
        if not due:
            return next_tick(CHECK_INTERVAL)
        in_flight = self._in_flight()
        if unused := self._assigned.release_unknown(attempt for attempt in due if attempt not in in_flight):
            # Those that are not granted go back first, so that no late request gets them. A result ends the others.
            self._report.returned(unused)
            self._report.finished([FinishedAttempt(attempt, UNUSED, LogChunk(attempt, 0, "")) for attempt in unused])
        self._note([*unused, *in_flight.intersection(due)], in_doubt=())
        return next_tick(CHECK_INTERVAL)

    def _note(self, attempts: Sequence[Attempt], in_doubt: Sequence[Attempt]) -> None:
        """Forget these attempts, except those in doubt."""
        with self._lock:
            for attempt in attempts:
                self._in_doubt.pop(attempt, None)
            self._in_doubt.update(dict.fromkeys(in_doubt, self._clock.monotonic() + PATIENCE))
