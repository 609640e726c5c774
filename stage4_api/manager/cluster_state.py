"""ClusterState: the parts of an overview that are not in the store: members, leader, bus, heartbeats, dead letters."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass
from itertools import starmap
from math import inf
from typing import Any

from common.clock import Clock
from common.contracts import Beats, Bus, Info, Registry
from common.domain.messages import Heartbeat
from common.features.notifications.headers import hide_headers_in
from common.features.notifications.urls import hide_urls_in
from common.features.queries.overview import Cluster, Destination, Leader, Letter, Load, Member
from common.messaging.dead_letters import DeadLetter, DeadLetters
from common.process.service import Service
from common.process.settings import Settings
from common.rpc.providers import TASK_MANAGER, provider_addresses, provider_group
from stage4_api.manager.poller import Poller

OFFICE = "scheduler"
GROUPS = {"schedulers": "live-schedulers", "managers": "live-managers", "apis": "live-apis"}
MAX_AGE = 2.0
"""How many seconds old the result of `vitals` may be."""
LETTERS = 100
"""How many dead letters to show."""
LONGEST = 2000
"""How many characters of each dead letter to show."""


@dataclass(frozen=True)
class Sources:
    """Where to read the state."""

    registry: Registry
    bus: Bus
    letters: Callable[[], Sequence[DeadLetters]]
    """Opens the dead-letter lists. They are closed after each read."""
    settings: Settings
    more_heartbeats: Callable[[], Mapping[str, tuple[Heartbeat, float]]] = dict
    """Reads the heartbeats that don't come over the bus, each with its age in seconds."""

    @property
    def kinds(self) -> Mapping[str, str]:
        """The products that are used as registry and bus."""
        known = self.settings
        return {"registry": "ZooKeeper" if known.zookeeper else "Redis", "bus": "Kafka" if known.kafka else "Redis"}


class ClusterState:
    """Reads each source in its own thread, so that a failing source does not delay the others.

    The caller must run the services in `pollers`.
    """

    def __init__(self, sources: Sources, clock: Clock) -> None:
        self._sources = sources
        self._beats: Beats | None = None
        self._registry = Poller("registry", self._members, clock)
        self._bus = Poller("bus", self._traffic, clock)
        self._loads = Poller("heartbeats", self._heartbeats, clock)
        self._letters = Poller("letters", self._dead_letters, clock, 2.0)

    @property
    def pollers(self) -> Sequence[Service]:
        """The services that read the sources. They read only while somebody asks for the state."""
        return self._registry, self._bus, self._loads, self._letters

    def latest(self) -> Cluster:
        """Return the latest known state. Never blocks for long, and raises nothing."""
        cluster = self._state(inf, with_bus=True)
        cluster["letters"], _ = self._letters.latest()
        return cluster

    def vitals(self) -> Cluster:
        """Like `latest`, but for callers that ask rarely: a state older than MAX_AGE seconds is read again first.

        The result has no dead letters. It includes the bus only if the bus is Kafka.
        """
        return self._state(MAX_AGE, with_bus=bool(self._sources.settings.kafka))

    def _state(self, max_age: float, *, with_bus: bool) -> Cluster:
        found, registry = self._registry.latest(max_age)
        traffic, bus = self._bus.latest(max_age) if with_bus else (None, None)
        loads, _ = self._loads.latest(max_age)
        servers = [registry, bus] if bus else [registry]
        leader, members = found or (None, {})
        return {
            "leader": leader,
            "schedulers": members.get("schedulers"),
            "managers": members.get("managers"),
            "apis": members.get("apis"),
            "traffic": traffic,
            "loads": loads or {},
            "letters": None,
            "health": [{**health, "kind": self._sources.kinds[health["name"]]} for health in servers],
        }

    def _members(self) -> tuple[Leader | None, dict[str, list[Member]]]:
        registry = self._sources.registry
        leader = registry.leader(OFFICE)
        found = {name: list(starmap(_member, sorted(registry.members(one).items()))) for name, one in GROUPS.items()}
        addresses = _addresses(registry.members(provider_group(TASK_MANAGER)))
        for manager in found["managers"]:
            manager["address"] = addresses.get(manager["name"])
        return {"scheduler": leader[0], "epoch": leader[1]} if leader else None, found

    def _traffic(self) -> list[Destination]:
        return [{"name": one.name, "waiting": one.waiting, "sent": one.sent} for one in self._sources.bus.traffic()]

    def _heartbeats(self) -> dict[str, Load]:
        if self._beats is None:
            self._beats = self._sources.bus.beats()
        beats = {**self._beats.look(0.2), **self._sources.more_heartbeats()}
        return {agent: _load(beat, age) for agent, (beat, age) in beats.items()}

    def _dead_letters(self) -> list[Letter]:
        with ExitStack() as opened:
            lists = [opened.enter_context(closing(one)) for one in self._sources.letters()]
            found = [letter for one in lists for letter in one.newest(LETTERS)]
        return [_letter(one) for one in sorted(found, key=lambda letter: letter.at, reverse=True)]


def _addresses(members: Mapping[str, Info]) -> dict[str, str]:
    """Return the RPC address of each task-manager, by its id."""
    return {
        str(info.get("manager")): address
        for name, info in members.items()
        for address in provider_addresses({name: info})
    }


def _member(name: str, info: Mapping[str, Any]) -> Member:
    return Member(name=name, boot=info.get("boot"), host=info.get("host"), pid=info.get("pid"), url=info.get("url"))


def _load(beat: Heartbeat, age: float) -> Load:
    return {
        "running": beat.running,
        "free": beat.free,
        "cpu": beat.cpu,
        "own": beat.own,
        "memory": beat.memory,
        "idle": beat.idle,
        "draining": beat.draining,
        "disk": list(beat.disk) if beat.disk else None,
        "diskPath": beat.disk_path,
        "waiting": len(beat.waiting),
        "age": round(age, 2),
    }


def _letter(one: DeadLetter) -> Letter:
    body = hide_urls_in(hide_headers_in(one.body)).encode(errors="replace").decode()
    cut = body if len(body) <= LONGEST else f"{body[:LONGEST]}…"
    return Letter(queue=one.queue, at=one.at, reason=one.reason, id=one.id, body=cut, key=one.key, whole=one.whole)
