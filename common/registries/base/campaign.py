"""Leader election: one thread campaigns, and another one runs each term of leadership.

try_to_lead ◄──────────────── resign
    │ won                       ▲
    ▼                           │ after `lead` has returned, or a second later if it hangs
lead(term) ── not renewed ── term.lost
"""

import logging
import threading
from collections.abc import Callable
from dataclasses import dataclass
from typing import Protocol

from common.clock import Clock
from common.domain.term import Term
from common.domain.tracing import as_server
from common.registries.base.expiry import LostEvent
from common.registries.base.periodic import PeriodicThread

LEAD_STOP_TIMEOUT = 1.0
"""How long to wait for `lead` to return before the leadership is released anyway, in seconds."""
CLOSE_TIMEOUT = 10.0
"""How long `close` waits for `lead` to return, in seconds."""
CAMPAIGN_INTERVAL = 0.25
"""Seconds between two checks while another candidate leads, if no notification arrives."""
PAUSE_AFTER_TERM = 0.2
"""Seconds before a candidate runs again, so that others can lead first."""

log = logging.getLogger("dts.registry")


@dataclass(frozen=True, slots=True)
class Leadership:
    """A term of leadership: its epoch, and the monotonic time until which leadership is certain."""

    epoch: int
    valid_until: float


class Candidacy(Protocol):
    """A candidate's entry in an election, as the server stores it. Called by one thread."""

    def try_to_lead(self) -> Leadership | None:
        """Add or renew the entry. Returns the leadership if it leads, or None. A recreated entry has a new epoch.

        Raises Unavailable.
        """
        ...

    def resign(self) -> None:
        """Remove the entry and give up the leadership. `try_to_lead` creates a new one. Raises Unavailable."""
        ...


class _Term(Term):
    """A term with the thread that runs `lead`."""

    lost: LostEvent

    def __init__(self, leader: str, leadership: Leadership, clock: Clock, lead: Callable[[_Term], None]) -> None:
        """Prepare the thread that runs `lead` during one term. The LostEvent is set when the leadership expires."""
        super().__init__(leader, leadership.epoch, LostEvent(leadership.valid_until, clock))
        self.resigned = False
        # as_server: the thread acts with this process's own rights, not those of a request.
        self.thread = threading.Thread(
            target=as_server(lead), args=(self,), name=f"term {leadership.epoch}", daemon=True
        )


class Campaign:
    """Takes part in an election until it is closed. `renewal_interval` returns the seconds between two renewals."""

    def __init__(
        self,
        election: str,
        candidate: str,
        candidacy: Candidacy,
        lead: Callable[[Term], None],
        *,
        renewal_interval: Callable[[], float],
        campaign_interval: float = CAMPAIGN_INTERVAL,
        clock: Clock,
    ) -> None:
        self._election = election
        self._candidate = candidate
        self._candidacy = candidacy
        self._lead = lead
        self._renewal_interval = renewal_interval
        self._campaign_interval = campaign_interval
        self._clock = clock
        self._term: _Term | None = None
        self._pause_until = 0.0
        self.loop = PeriodicThread(f"campaign of {candidate} for {election}", self._step, self._withdraw, clock)

    def mark_leadership_lost(self) -> None:
        """End the current term, if this candidate leads. Thread-safe."""
        if term := self._term:
            term.lost.set()
            self.loop.wake()

    def request_stop(self) -> None:
        self.loop.request_stop()
        self.mark_leadership_lost()

    def close(self) -> None:
        self.request_stop()
        if not self._is_called_by_leader():
            self.loop.join()
            self._join_leader_thread()

    def _step(self) -> float:
        """Renew the leadership, or try to win it. Returns the seconds until the next step."""
        if self._term:
            return self._renew_term(self._term)
        if self._clock.monotonic() < self._pause_until:
            # The end of `lead` has woken this thread, which must not shorten the pause.
            return PAUSE_AFTER_TERM
        leadership = self._candidacy.try_to_lead()
        if leadership is None or self.loop.is_stopping:
            return self._campaign_interval
        term = _Term(self._candidate, leadership, self._clock, self._run_term)
        self._term = term
        log.info("%s leads %s", self._candidate, self._election, extra={"epoch": term.epoch})
        term.thread.start()
        return self._renewal_interval()

    def _run_term(self, term: _Term) -> None:
        """Run the leader's function. When it returns or fails, the term ends, and the campaign's thread resigns."""
        try:
            self._lead(term)
        except Exception:
            log.exception(
                "%s: the leader failed with an error, and resigns", self._election, extra={"epoch": term.epoch}
            )
        finally:
            term.lost.set()
            self.loop.wake()

    def _renew_term(self, term: _Term) -> float:
        """Extend the leader's term, or end it if the leadership is lost. Returns the seconds until the next step."""
        if not term.lost.is_set():
            leadership = self._candidacy.try_to_lead()
            if leadership and leadership.epoch == term.epoch:
                # `lost` is an event that sets itself at a deadline. Postpone that deadline.
                term.lost.extend(leadership.valid_until)
                return self._renewal_interval()
            term.lost.set()
        return self._end_term(term)

    def _end_term(self, term: _Term) -> float:
        """Wait for the leader's thread to stop, and resign. Returns the seconds until the next step."""
        term.thread.join(LEAD_STOP_TIMEOUT)
        if not term.resigned:
            self._candidacy.resign()
            term.resigned = True
        if term.thread.is_alive():
            return PAUSE_AFTER_TERM
        log.info("%s no longer leads %s", self._candidate, self._election, extra={"epoch": term.epoch})
        self._term = None
        self._pause_until = self._clock.monotonic() + PAUSE_AFTER_TERM
        return PAUSE_AFTER_TERM

    def _withdraw(self) -> None:
        """End the current term, if there is one, and leave the election."""
        term = self._term
        if term:
            term.lost.set()
            term.thread.join(LEAD_STOP_TIMEOUT)
        self._candidacy.resign()

    def _is_called_by_leader(self) -> bool:
        """Return whether the calling thread runs `lead`. If it calls `close`, there is nothing to wait for."""
        term = self._term
        return bool(term and threading.current_thread() is term.thread)

    def _join_leader_thread(self) -> None:
        if term := self._term:
            term.thread.join(CLOSE_TIMEOUT)
            if term.thread.is_alive():
                log.error("%s: the services of the last term are still running after its end", self._election)
