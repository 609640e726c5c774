"""LongPolls: lets the polls of agents wait, and wakes them when a scheduler has news. Internal."""

import logging
import threading
from collections.abc import Callable, Iterable

from common.clock import Clock
from common.domain.errors import DtsError, Unavailable
from common.process.service import Service
from stage5_ops.base.agent_api.news import has_news
from stage5_ops.base.agent_api.protocol import PollAnswer, PollRequest

log = logging.getLogger("dts.gateway")

LISTEN = 1.0
"""How long one step waits for wake-ups, in seconds. It is short, so that the process can stop soon."""
AGAIN = 0.2
"""Seconds before task-managers are asked again after an error."""

WakeupSource = Callable[[str, float], tuple[str, list[str]]]
"""Gateway.agent_wakeups."""


class LongPolls(Service):
    """One thread asks for the wake-ups of all agents. A waiting poll takes only its own idle thread. Thread-safe."""

    name = "polls"

    def __init__(self, wakeups: WakeupSource, clock: Clock, most: int) -> None:
        """`most` agents may wait."""
        self._wakeups, self._clock, self._most = wakeups, clock, most
        self._lock = threading.Lock()
        self._waiting: dict[str, threading.Event] = {}
        self._cursor = ""
        self._stopped = self._was_full = False

    def __len__(self) -> int:
        return len(self._waiting)

    def step(self) -> float:
        try:
            cursor, agents = self._wakeups(self._cursor, LISTEN)
        except DtsError as error:
            # /readyz and the requests themselves report this. The next store may have other cursors.
            log.debug("no wake-ups for agents: %s", error)
            if self._cursor:
                # If this server is cut off from the store, the polls fail, and their agents go to another server.
                self._wake(None)
            self._cursor = ""
            return AGAIN
        # Without a cursor, any wake-up may have been missed.
        self._wake(agents if self._cursor else None)
        self._cursor = cursor
        return 0

    def stop(self) -> None:
        """Answer all polls, now and from now on."""
        self._stopped = True
        self._wake(None)

    def answer(self, agent: str, request: PollRequest, read: Callable[[], bytes]) -> bytes:
        """Return what `read` returns, as soon as it has news or the wait is over. A newer poll of the agent ends it.

        Raises what `read` raises, and Unavailable.
        """
        if not request.wait:
            return read()
        until = self._clock.monotonic() + request.wait
        woken = self._enter(agent)
        try:
            while True:
                # Before reading, so that no wake-up gets lost in between.
                woken.clear()
                state = read()
                if self._over(agent, woken) or has_news(PollAnswer.model_validate_json(state), request.version):
                    return state
                left = until - self._clock.monotonic()
                # Without a wake-up the store is not read again, because the next poll does that at once.
                if left <= 0 or not self._clock.wait(woken, left) or self._over(agent, woken):
                    return state
        finally:
            with self._lock:
                if self._waiting.get(agent) is woken:
                    del self._waiting[agent]

    def _enter(self, agent: str) -> threading.Event:
        with self._lock:
            if self._stopped:
                raise Unavailable("this task-api is stopping")
            if older := self._waiting.get(agent):
                older.set()
            elif len(self._waiting) >= self._most:
                full = f"this task-api serves {self._most} agents at most; start another, or raise its `ulimit -Hn`"
                if not self._was_full:
                    self._was_full = True
                    log.warning("%s", full)
                raise Unavailable(full)
            woken = self._waiting[agent] = threading.Event()
            return woken

    def _over(self, agent: str, woken: threading.Event) -> bool:
        with self._lock:
            return self._stopped or self._waiting.get(agent) is not woken

    def _wake(self, agents: Iterable[str] | None) -> None:
        with self._lock:
            for agent in self._waiting if agents is None else agents:
                if woken := self._waiting.get(agent):
                    woken.set()
