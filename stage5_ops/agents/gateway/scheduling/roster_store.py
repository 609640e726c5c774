"""Roster: the joined agents as the store has them, and which of them are silent or lost."""

import json
import threading
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

from redis import Redis

from common.contracts import MemberInfo
from common.domain.errors import BadMessage
from common.domain.messages import Heartbeat
from common.redis_client.connect import redis_errors
from common.redis_client.fields import decode_row, names_of
from common.store.keys import Keys
from stage5_ops.agents.presence.keys import GatewayKeys
from stage5_ops.agents.presence.store import renew_every
from stage5_ops.base.store.leases import StoredLease

LATE = 3.0
"""By how many seconds a renewal may be late before the agent counts as silent."""
RECOVERY = 15.0
"""For how many seconds after an overload the requests of agents may still be late, because agents wait to retry."""
OVERLOAD_DELAY = 60.0
"""By how many seconds an overload excuses a late request. Later, a broken agent must not keep its tasks any more."""
_OF_LEASE = (StoredLease.boot, StoredLease.unready, StoredLease.silent, StoredLease.revoked, StoredLease.strays)


@dataclass(frozen=True)
class JoinedBoot:
    """One boot of a joined agent, at its last renewal. Times are in ms, by the clock of Redis."""

    agent: str
    boot: str
    expiry: int
    length: int
    """That of its lease."""
    info: MemberInfo
    """What a direct agent would register."""
    abilities: Mapping[str, str]
    """The fields of its lease that say which tasks it can run."""
    lease: StoredLease
    """The fields of its lease that change; none if it had no lease when it was read."""
    heartbeat: Heartbeat | None

    @property
    def renewed(self) -> int:
        return self.expiry - self.length

    @cached_property
    def silent_after(self) -> float:
        """For how long it may go without a renewal, and still get tasks."""
        return min(0.9 * self.length, 1000 * (renew_every(self.length / 1000) + LATE))


@dataclass(frozen=True, slots=True)
class RosterView:
    """All joined agents at the time `now`. They could reach the server from `since` until `until`, without a gap."""

    boots: Mapping[str, JoinedBoot] = field(default_factory=dict)
    now: int = 0
    since: int = 0
    until: int = 0
    overloaded_at: int = 0
    """When a task-api last delayed or refused the requests of agents."""

    @property
    def server_delay(self) -> float:
        """For how many seconds the server itself may have delayed a request; 0 unless it was just overloaded."""
        is_recent = self.overloaded_at and 0 <= self.now - self.overloaded_at < 1000 * RECOVERY
        return OVERLOAD_DELAY if is_recent else 0.0

    def absent_for(self, one: JoinedBoot) -> int:
        """Return for how long the agent could have renewed its lease, and has not. An outage resets the count."""
        return self.until - max(one.renewed, self.since)

    def is_lost(self, one: JoinedBoot) -> bool:
        """Return whether its lease has ended, and it has had a whole lease to come back since the last outage."""
        return self.absent_for(one) > one.length and self.now > one.expiry

    def is_silent(self, one: JoinedBoot) -> bool:
        """Return whether its renewal is overdue. An overload excuses that until the lease is about to end."""
        if not one.lease.fields:
            return True
        waited = self.now - one.renewed
        if waited <= one.silent_after:
            return False
        return one.lease.silent or not self.server_delay or waited > 0.9 * one.length


class Roster:
    """Reads only the agents that have renewed their leases since the last time. Thread-safe; raises Unavailable."""

    def __init__(self, redis: Redis, keys: Keys) -> None:
        self._redis, self._keys, self._own = redis, keys, GatewayKeys(keys)
        self._lock = threading.Lock()
        self.view = RosterView()
        """The result of the last `read`."""

    def clear(self) -> None:
        """Forget all agents, so that the next `read` reads each of them."""
        with self._lock:
            self.view = RosterView()

    def heartbeats(self) -> dict[str, tuple[Heartbeat, float]]:
        """Read the newest heartbeat of each agent, and its age in seconds."""
        view = self.read()
        beats = ((boot, boot.heartbeat) for boot in view.boots.values())
        return {boot.agent: (beat, max(0, view.now - boot.renewed) / 1000) for boot, beat in beats if beat}

    def joined(self, agents: set[str]) -> set[str]:
        """Return those of these agents that have joined, even if they are gone."""
        names = sorted(agents)
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for name in names:
                pipe.hexists(self._keys.joined_agents, name)
            return {name for name, found in zip(names, pipe.execute(), strict=True) if found}

    def read(self) -> RosterView:
        """Return the present state."""
        with self._lock, redis_errors():
            with self._redis.pipeline(transaction=True) as pipe:
                pipe.time()
                pipe.hmget(self._own.gateway, "since", "until", "overloaded")
                pipe.zrange(self._own.leases, 0, -1, withscores=True)
                (seconds, micros), times, expiries = pipe.execute()
            known = self.view.boots
            boots = {agent: one for agent, expiry in expiries if (one := known.get(agent)) and one.expiry == expiry}
            boots |= self._boots([(agent, int(expiry)) for agent, expiry in expiries if agent not in boots])
            self.view = RosterView(boots, seconds * 1000 + micros // 1000, *(int(time or 0) for time in times))
            return self.view

    def _boots(self, expiries: Sequence[tuple[str, int]]) -> dict[str, JoinedBoot]:
        """If an agent renews meanwhile, its expiry is too early here, and the next `read` reads it again."""
        if not expiries:
            return {}
        agents = [agent for agent, _ in expiries]
        with self._redis.pipeline(transaction=True) as pipe:
            pipe.hmget(self._own.boots, agents)
            pipe.hmget(self._own.heartbeats, agents)
            for agent in agents:
                pipe.hmget(self._keys.agent(agent), names_of(_OF_LEASE))
            entries, beats, *leases = pipe.execute()
        found = {}
        for (agent, expiry), text, beat, values in zip(expiries, entries, beats, leases, strict=True):
            entry = _object(text)
            if "boot" in entry:
                boot = entry["boot"]
                lease = StoredLease({name: value for name, value in decode_row(_OF_LEASE, values).items() if value})
                found[agent] = JoinedBoot(
                    agent=agent,
                    boot=boot,
                    expiry=expiry,
                    length=entry["lease"],
                    info=_object(entry["info"]) | {"boot": boot},
                    abilities=entry["abilities"],
                    lease=lease if lease.boot == boot else StoredLease({}),
                    heartbeat=_heartbeat(beat),
                )
        return found


def _object(text: str | None) -> dict[str, Any]:
    with suppress(ValueError):
        if isinstance(found := json.loads(text or ""), dict):
            return found
    return {}


def _heartbeat(text: str | None) -> Heartbeat | None:
    with suppress(BadMessage):
        beat = Heartbeat.decode((text or "").encode(errors="replace"))
        # One load that is not a number would stop the choice among all agents.
        if all(0 <= share <= 1 for share in (beat.cpu, beat.own, beat.memory)):
            return beat
    return None
