"""ClusterState: the parts of an overview that are not in the store: members, leader, bus, heartbeats, dead letters."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass

from common.clock import Clock
from common.contracts import Beats, Bus, Info, Registry
from common.domain.messages import Heartbeat
from common.domain.notify_headers import hide_headers_in
from common.domain.notify_urls import hide_urls_in
from common.process.settings import Settings
from common.rpc.providers import TASK_MANAGER, provider_addresses, provider_group
from common.service.schedules import Document
from common.transports.dead_letters import DeadLetter, DeadLetters
from stage4_api.manager.poller import Poller

OFFICE = "scheduler"
GROUPS = {"schedulers": "live-schedulers", "managers": "live-managers", "apis": "live-apis"}
LETTERS = 100
"""How many dead letters to show."""
LONGEST = 2000
"""How many characters of each to show."""
MEMBER = ("boot", "host", "pid", "url")
"""The properties of a member to show."""


@dataclass(frozen=True)
class Sources:
    """Where to read the state."""

    registry: Registry
    bus: Bus
    letters: Callable[[], Sequence[DeadLetters]]
    """Opens the dead-letter lists. They are closed after each read."""
    settings: Settings
    more_heartbeats: Callable[[], Mapping[str, tuple[Heartbeat, float]]] = dict
    """Reads those that don't come over the bus, with their ages."""

    @property
    def kinds(self) -> Mapping[str, str]:
        """The products that are used as registry and bus."""
        known = self.settings
        return {"registry": "ZooKeeper" if known.zookeeper else "Redis", "bus": "Kafka" if known.kafka else "Redis"}


class ClusterState:
    """Reads each source in its own thread, so that one that fails does not delay the others. Run its `pollers`."""

    def __init__(self, sources: Sources, clock: Clock) -> None:
        self._sources = sources
        self._beats: Beats | None = None
        self._registry = Poller("registry", self._members, clock)
        self._bus = Poller("bus", self._traffic, clock)
        self._loads = Poller("heartbeats", self._heartbeats, clock)
        self._letters = Poller("letters", self._dead_letters, clock, 2.0)

    @property
    def pollers(self) -> Sequence[Poller]:
        """Services that read only while the state is asked for."""
        return self._registry, self._bus, self._loads, self._letters

    def latest(self) -> Document:
        """Return the latest known state. Never blocks for long, and raises nothing."""
        members, registry = self._registry.latest()
        traffic, bus = self._bus.latest()
        loads, _ = self._loads.latest()
        letters, _ = self._letters.latest()
        unknown: Document = dict.fromkeys(GROUPS) | {"leader": None}
        kinds = self._sources.kinds
        return {
            **(members or unknown),
            "traffic": traffic,
            "loads": loads or {},
            "letters": letters,
            "health": [{**health, "kind": kinds[str(health["name"])]} for health in (registry, bus)],
        }

    def _members(self) -> Document:
        registry = self._sources.registry
        leader = registry.leader(OFFICE)
        found: Document = {"leader": {"scheduler": leader[0], "epoch": leader[1]} if leader else None}
        for name, group in GROUPS.items():
            found[name] = [_member(member, info) for member, info in sorted(registry.members(group).items())]
        addresses = _addresses(registry.members(provider_group(TASK_MANAGER)))
        found["managers"] = [one | {"address": addresses.get(one["name"])} for one in found["managers"]]
        return found

    def _traffic(self) -> list[Document]:
        return [{"name": one.name, "waiting": one.waiting, "sent": one.sent} for one in self._sources.bus.traffic()]

    def _heartbeats(self) -> dict[str, Document]:
        if self._beats is None:
            self._beats = self._sources.bus.beats()
        beats = {**self._beats.look(0.2), **self._sources.more_heartbeats()}
        return {agent: _load(beat, age) for agent, (beat, age) in beats.items()}

    def _dead_letters(self) -> list[Document]:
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


def _member(name: str, info: Info) -> Document:
    return {"name": name} | {key: info.get(key) for key in MEMBER}


def _load(beat: Heartbeat, age: float) -> Document:
    return {
        **{name: getattr(beat, name) for name in ("running", "free", "cpu", "own", "memory", "idle", "draining")},
        "waiting": len(beat.waiting),
        "age": round(age, 2),
    }


def _letter(letter: DeadLetter) -> Document:
    body = hide_urls_in(hide_headers_in(letter.body)).encode(errors="replace").decode()
    cut = body if len(body) <= LONGEST else f"{body[:LONGEST]}…"
    shown = {"queue": letter.queue, "at": letter.at, "reason": letter.reason, "id": letter.id, "body": cut}
    return shown | {"key": letter.key, "whole": letter.whole}
