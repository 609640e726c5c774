"""SlotWatch: finds the agents whose tasks have to be counted again, and waits until a slot may be free."""

from collections.abc import Sequence
from itertools import chain, islice

from common.clock import Clock
from common.contracts import Candidate
from common.redis_client.key_watch import KeyWatch
from common.store.keys import Keys

MAX_AGENTS_WITHOUT_WATCH = 16
"""Up to this many agents, counting all their tasks costs less than asking for notifications."""
AGENTS_PER_ROUND = 128
"""How many agents are recounted in one round, even without a notification."""
ROUND_INTERVAL = 0.5
"""Seconds between two rounds while Redis sends notifications. The rounds make up for lost notifications."""


class SlotWatch:
    """Gets a notification from Redis when an agent's list of tasks changes (decision 33). Only one thread may use it.

    A notification comes only once, and then the key must be watched again. Notifications can be lost, so the agents are
    also recounted in rotation.
    """

    def __init__(self, keys: Keys, clock: Clock, key_watch: KeyWatch | None = None) -> None:
        """Set up the tracking of which agents may have finished tasks, so that only their tasks are counted again.

        Each agent's tasks are in one Redis key. `key_watch` delivers a notification when such a key changes.
        """
        self._keys = keys
        self._clock = clock
        self._key_watch = key_watch
        self._agents: Sequence[Candidate] = ()
        self._watched_keys: set[str] = set()
        """The keys whose next change Redis will report."""
        self._up_to_date: dict[str, Candidate] = {}
        """The agents whose counts are up to date, by the keys of their lists of tasks."""
        self._rotation_index = 0
        """Notifications can be lost, so all agents are also recounted in rotation. This is its current position."""
        self._next_rotation_at = 0.0

    def agents_to_recount(self, agents: Sequence[Candidate]) -> Sequence[Candidate]:
        """Return the agents whose count of tasks in flight may be out of date."""
        self._agents = agents
        if len(agents) <= MAX_AGENTS_WITHOUT_WATCH:
            return agents
        # With many agents, rely on Redis, which reports whose list of tasks has changed.
        changed = self._take_changed_agents(self._key_watch) if self._key_watch else []
        # A recount also updates the prefetch limit (`window`). That limit must shrink when an agent stops finishing
        # tasks, and Redis reports nothing then.
        prefetching = [agent for agent in agents if agent.window]
        # A report from Redis can be lost, so each agent is also recounted now and then.
        due_for_recount = self._next_agents_in_rotation()
        return list(dict.fromkeys([*changed, *prefetching, *due_for_recount]))

    def invalidate_count(self, agent: Candidate) -> None:
        """Mark the agent's count of tasks as out of date, because the agent was chosen for a task.

        Usually Redis reports a change of the agent's tasks, which triggers a recount. But if the store refuses this
        assignment, nothing changes in Redis, and our count would stay one too high.
        """
        self._up_to_date.pop(self._keys.in_flight_tasks(agent.agent), None)

    def wait(self, seconds: float) -> None:
        """Wait until the queue or the tasks of an agent may have changed.

        Returns at once if Redis sends no notifications.
        """
        if not self._key_watch:
            return
        keys = {self._keys.pending, *(self._keys.in_flight_tasks(agent.agent) for agent in self._agents)}
        if keys <= self._watched_keys:
            self._read_notifications(self._key_watch, seconds)
        else:
            # Notifications report only later changes, so the caller must first poll once more.
            self._watch(self._key_watch, keys)

    def _take_changed_agents(self, key_watch: KeyWatch) -> list[Candidate]:
        """Return the agents whose counts are out of date, and mark them as up to date.

        Returns no agents if Redis sends no notifications.
        """
        self._read_notifications(key_watch, 0)
        up_to_date = set(self._up_to_date.values())
        changed = {self._keys.in_flight_tasks(agent.agent): agent for agent in self._agents if agent not in up_to_date}
        self._up_to_date |= changed
        self._watch(key_watch, set(changed))
        if not key_watch.has_notifications:
            return []
        return list(changed.values())

    def _watch(self, key_watch: KeyWatch, keys: set[str]) -> None:
        key_watch.watch(keys - self._watched_keys)
        self._watched_keys |= keys
        self._read_notifications(key_watch, 0)

    def _read_notifications(self, key_watch: KeyWatch, seconds: float) -> None:
        for key in key_watch.wait_for_changes(seconds):
            self._watched_keys.discard(key)
            self._up_to_date.pop(key, None)
        if not key_watch.has_notifications:
            self._watched_keys.clear()
            self._up_to_date.clear()

    def _next_agents_in_rotation(self) -> list[Candidate]:
        """Return the next AGENTS_PER_ROUND agents of the rotation, if a round is due."""
        now = self._clock.monotonic()
        if self._watched_keys and now < self._next_rotation_at:
            return []
        self._next_rotation_at = now + ROUND_INTERVAL
        self._rotation_index = (self._rotation_index + AGENTS_PER_ROUND) % len(self._agents)
        rotated = chain(self._agents[self._rotation_index :], self._agents)
        return list(islice(rotated, AGENTS_PER_ROUND))
