"""PacePoller: reads a direct agent's pace from the store. A joined agent gets its pace from the server."""

from collections.abc import Sequence

from common.clock import Clock
from common.domain.attempt import LogChunk
from common.process.service import Service, next_tick
from stage5_ops.agents.output.pacer import OutputPacer
from stage5_ops.agents.output.store import OutputPace, PaceStore

POLL_INTERVAL = 1.0


class PacePoller(Service):
    """Polls only while the agent has output. It has its own thread, so that no result waits for Redis."""

    name = "output-pace"

    def __init__(self, store: PaceStore, agent: str, clock: Clock) -> None:
        self._store = store
        self._agent = agent
        self._pace = OutputPace()
        self._has_output = False
        self._pacer = OutputPacer(lambda: self._pace.every, lambda: self._pace.watched, clock)
        self.may_be_watched = self._pacer.may_be_watched

    def step(self) -> float:
        if self._has_output:
            self._has_output = False
            self._pace = self._store.note_output(self._agent)
        return next_tick(POLL_INTERVAL)

    def is_due(self, chunks: Sequence[LogChunk]) -> bool:
        """See OutputPacer.is_due."""
        self._has_output = True
        return self._pacer.is_due(chunks)
