"""SlotWatch: finds the agents whose tasks have to be counted again, and waits until a slot may be free. Internal."""

from collections.abc import Sequence
from itertools import chain, islice

from common.clock import Clock
from common.contracts import Candidate
from common.store.keys import Keys
from common.transports.redis.key_watch import KeyWatch

MAX_AGENTS_WITHOUT_WATCH = 16
"""Up to this many agents, counting all their tasks costs less than asking for hints."""
AGENTS_PER_ROUND = 128
"""How many agents are counted without a hint. If there are more agents, they take turns."""
ROUND_INTERVAL = 0.5
"""Seconds between two turns while Redis gives hints. The turns make up for lost hints."""


class SlotWatch:
    """Gets a hint from Redis when an agent's list of tasks changes (decision 33). Only one thread may use it.

    A hint is a message that a watched key has changed. It comes only once, and then the key must be watched again.
    Hints can be lost, so the agents also take turns in being counted without one.
    """

    def __init__(self, keys: Keys, clock: Clock, key_watch: KeyWatch | None = None) -> None:
        self._keys = keys
        self._clock = clock
        self._key_watch = key_watch
        self._agents: Sequence[Candidate] = ()
        self._watched: set[str] = set()
        """The keys that have not changed since Redis was asked for their hints."""
        self._counted: dict[str, Candidate] = {}
        """The agents whose counts are up to date, by the keys of their lists of tasks."""
        self._round_start = 0
        self._next_round_at = 0.0

    def agents_to_recount(self, agents: Sequence[Candidate]) -> Sequence[Candidate]:
        """Return those of these agents whose tasks the caller must count now."""
        self._agents = agents
        if len(agents) <= MAX_AGENTS_WITHOUT_WATCH:
            return agents
        changed = self._take_changed_agents(self._key_watch) if self._key_watch else []
        # An agent's window, the number of tasks that it may get in advance, shrinks even if none of its tasks ends.
        prefetching = [agent for agent in agents if agent.window]
        return list(dict.fromkeys([*changed, *prefetching, *self._next_round()]))

    def invalidate_count(self, agent: Candidate) -> None:
        """Note that the agent was chosen for a task. If the store refuses the assignment, no hint follows."""
        self._counted.pop(self._keys.in_flight_tasks(agent.agent), None)

    def wait(self, seconds: float) -> None:
        """Wait until the queue or the tasks of an agent may have changed. Returns at once if Redis gives no hints."""
        if not self._key_watch:
            return
        keys = {self._keys.pending, *(self._keys.in_flight_tasks(agent.agent) for agent in self._agents)}
        if keys <= self._watched:
            self._read_hints(self._key_watch, seconds)
        else:
            # Hints report only later changes, so the caller must first look once more.
            self._watch(self._key_watch, keys)

    def _take_changed_agents(self, key_watch: KeyWatch) -> list[Candidate]:
        """Return the agents whose counts are out of date, and note them as counted. Without hints, return none."""
        self._read_hints(key_watch, 0)
        counted = set(self._counted.values())
        changed = {self._keys.in_flight_tasks(agent.agent): agent for agent in self._agents if agent not in counted}
        self._counted |= changed
        self._watch(key_watch, set(changed))
        if not key_watch.has_notifications:
            return []
        return list(changed.values())

    def _watch(self, key_watch: KeyWatch, keys: set[str]) -> None:
        key_watch.watch(keys - self._watched)
        self._watched |= keys
        self._read_hints(key_watch, 0)

    def _read_hints(self, key_watch: KeyWatch, seconds: float) -> None:
        for key in key_watch.wait_for_changes(seconds):
            self._watched.discard(key)
            self._counted.pop(key, None)
        if not key_watch.has_notifications:
            self._watched.clear()
            self._counted.clear()

    def _next_round(self) -> list[Candidate]:
        """Return the next AGENTS_PER_ROUND agents to count without a hint, if a turn is due."""
        now = self._clock.monotonic()
        if self._watched and now < self._next_round_at:
            return []
        self._next_round_at = now + ROUND_INTERVAL
        self._round_start = (self._round_start + AGENTS_PER_ROUND) % len(self._agents)
        rotated = chain(self._agents[self._round_start :], self._agents)
        return list(islice(rotated, AGENTS_PER_ROUND))
