"""SendCheck: notices that an agent can't send over the bus, so that its lease can say so."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import NamedTuple

from common.clock import Clock
from common.domain.errors import Unavailable
from common.domain.messages import CANT_SEND

UNREADY_AFTER = 20.0
"""For how many seconds sending must fail. The failover of a broker takes less, and an eviction takes more."""
HUNG_AFTER = 30.0
"""A sender that has not failed again for so many seconds hangs, and the bus is no excuse for that."""


class _Outage(NamedTuple):
    began_at: float
    last_failed_at: float


class SendCheck:
    """Watches each kind of message separately, because each may go to another broker. Thread-safe."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._outages: dict[str, _Outage] = {}

    @contextmanager
    def record_outcome(self, kind: str) -> Iterator[None]:
        """Record an outage for this kind of message if the `with` block raises Unavailable, and clear it on success.

        Use it only for messages that are sent again until the bus takes them, or the outage would not be cleared.
        """
        began_at = self._clock.monotonic()
        try:
            yield
        except Unavailable:
            if outage := self._outages.get(kind):
                # The outage continues, so it keeps its start time.
                began_at = outage.began_at
            self._outages[kind] = _Outage(began_at, self._clock.monotonic())
            raise
        self._outages.pop(kind, None)

    def problem(self) -> str:
        """Return why the agent must get no tasks, or ''. Never blocks.

        There is a problem if sending has failed for UNREADY_AFTER seconds. The leader then blames the bus for the
        agent's silence, and leaves its tasks alone.

        A healthy agent keeps trying, and so keeps failing. If no try has failed for HUNG_AFTER seconds, the sending
        thread hangs. That is not reported as a problem, so that the leader can blame the agent.
        """
        now = self._clock.monotonic()
        for outage in self._outages.copy().values():
            has_lasted_long = now >= outage.began_at + UNREADY_AFTER
            has_failed_recently = now < outage.last_failed_at + HUNG_AFTER
            if has_lasted_long and has_failed_recently:
                return CANT_SEND
        return ""
