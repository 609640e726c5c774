"""LongPolls: lets the polls of agents wait, without a thread for each."""

import logging
import threading
from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from functools import partial

from common.clock import Clock
from common.domain.errors import Unavailable
from common.process.service import SLEEP_UNTIL_WOKEN, Service
from stage5_ops.agents.gateway.api.request_queue import AgentRequest
from stage5_ops.agents.gateway.endpoints import Outcome
from stage5_ops.base.agent_api.news import has_news
from stage5_ops.base.agent_api.parsing import parse
from stage5_ops.base.agent_api.protocol import POLL, PollAnswer

log = logging.getLogger("dts.gateway")

SHORTEST_REST = 0.1
"""Polls whose waits end within so many seconds are answered together."""


@dataclass(slots=True)
class _Poll:
    request: AgentRequest
    version: str
    until: float
    state: bytes | None = None
    """The answer for the end of its wait; None while the store is being read."""
    outdated: bool = False
    """Whether a wake-up came while the store was being read."""


class LongPolls(Service):
    """Its steps answer the polls whose wait is over. Thread-safe."""

    name = "poll-timer"

    def __init__(self, read: Callable[[AgentRequest], None], clock: Clock, most: int) -> None:
        """`read` is RequestQueue.add. `most` agents may wait."""
        self._read = read
        self._clock = clock
        self._most = most
        self._lock = threading.Lock()
        self._waiting: dict[str, _Poll] = {}
        self._next_step = float("inf")
        self._stopped = False
        self._was_full = False
        self.wakeup: threading.Event = threading.Event()

    def __len__(self) -> int:
        return len(self._waiting)

    def add(self, request: AgentRequest) -> None:
        """Answer a poll as soon as there is news or its wait is over. A newer poll of the agent ends it.

        Never blocks. Raises Refused and Unavailable.
        """
        asked = parse(POLL, request.body)
        if not asked.wait:
            self._read(request)
            return
        poll = _Poll(request, asked.version, self._clock.monotonic() + asked.wait)
        with self._lock:
            self._check_capacity(request.agent)
            older = self._waiting.get(request.agent)
            self._waiting[request.agent] = poll
            if poll.until < self._next_step:
                self.wakeup.set()
        if older:
            _end(older)
        self._read_state(poll)

    def wake(self, agents: Iterable[str] | None) -> None:
        """Read the store again for the polls of these agents; with None, for all."""
        woken = []
        with self._lock:
            for agent in self._waiting if agents is None else agents:
                poll = self._waiting.get(agent)
                if poll and poll.state is None:
                    poll.outdated = True
                elif poll:
                    poll.state = None
                    woken.append(poll)
        for poll in woken:
            self._read_state(poll)

    def step(self) -> float:
        now = self._clock.monotonic()
        self._end_until(now)
        with self._lock:
            self._next_step = min((poll.until for poll in self._waiting.values()), default=now + SLEEP_UNTIL_WOKEN)
            return max(SHORTEST_REST, self._next_step - now)

    def stop(self) -> None:
        """Answer all polls, and let no further one wait."""
        self._stopped = True
        self._end_until(float("inf"))

    def _check_capacity(self, agent: str) -> None:
        if self._stopped:
            raise Unavailable("this task-api is stopping")
        if agent not in self._waiting and len(self._waiting) >= self._most:
            full = f"this task-api serves {self._most} agents at most; start another, or raise its `ulimit -Hn`"
            if not self._was_full:
                self._was_full = True
                log.warning("%s", full)
            raise Unavailable(full)

    def _end_until(self, moment: float) -> None:
        with self._lock:
            over = [poll for poll in self._waiting.values() if poll.until <= moment]
            for poll in over:
                del self._waiting[poll.request.agent]
        for poll in over:
            _end(poll)

    def _read_state(self, poll: _Poll) -> None:
        self._read(replace(poll.request, answer=partial(self._on_state, poll)))

    def _on_state(self, poll: _Poll, outcome: Outcome) -> None:
        unchanged = None
        if isinstance(outcome, bytes) and not has_news(PollAnswer.model_validate_json(outcome), poll.version):
            unchanged = outcome
        with self._lock:
            waits = self._waiting.get(poll.request.agent) is poll
            if waits and unchanged is None:
                del self._waiting[poll.request.agent]
                waits = False
            if waits and not poll.outdated:
                poll.state = unchanged
                return
            poll.outdated = False
        if waits:
            self._read_state(poll)
        else:
            poll.request.answer(outcome)


def _end(poll: _Poll) -> None:
    """Answer a poll that no longer waits. If the store is being read for it, the end of that read answers it.

    The store is not read again, because the agent's next poll does that at once.
    """
    if poll.state is not None:
        poll.request.answer(poll.state)
