"""PaceStore: counts the direct agents that have output, and finds out whose output is read."""

from typing import NamedTuple

from redis import Redis

from common.features.stage5.output_pace import WATCHED_FOR, output_every
from common.store.base import milliseconds
from common.store.keys import Keys
from common.store.scripts import Scripts

SCRIPTS = "stage5_ops.agents.output.scripts"


class OutputPace(NamedTuple):
    """Output may wait for `every` seconds, unless it is `watched`."""

    every: float = 0.0
    watched: bool = False


class PaceStore:
    """Thread-safe; raises Unavailable."""

    def __init__(self, redis: Redis, keys: Keys) -> None:
        self._keys = [keys.printing_agents, keys.watched_agents]
        self._scripts = Scripts(redis, keys, SCRIPTS)

    def note_output(self, agent: str) -> OutputPace:
        """Count this agent among those with output for a while, and return its pace."""
        agents, watched = self._scripts.call("note_output", agent, self._keys, [milliseconds(WATCHED_FOR)])
        return OutputPace(output_every(agents), bool(watched))
