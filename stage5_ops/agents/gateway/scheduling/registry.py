"""RegistryWithJoined: shows joined agents to a scheduler as if they were registered."""

import threading
from collections.abc import Callable, Iterable, Mapping

from common.contracts import Closeable, MemberInfo, Registration, Registry
from common.domain.term import Term
from stage2_zk.scheduler.live_agents import AGENT_GROUP, Leases
from stage5_ops.agents.gateway.scheduling.roster_store import JoinedBoot, Roster, RosterView
from stage5_ops.agents.presence.store import REVOKED, SILENT

Changed = Callable[[Mapping[str, MemberInfo]], None]


def why_unready(view: RosterView, one: JoinedBoot) -> str:
    """Return why this agent gets no tasks; '' if it does."""
    if one.lease.revoked:
        return REVOKED
    return SILENT if view.is_silent(one) else one.lease.unready


class RegistryWithJoined:
    """A Registry whose live agents include the joined ones, until they are lost. Thread-safe.

    So after an outage they keep their tasks for one more lease, as a direct agent does while it is registered.
    """

    def __init__(self, registry: Registry, roster: Roster, leases: Leases) -> None:
        """`leases` reads those of direct agents."""
        self._registry, self._roster, self._leases = registry, roster, leases
        self._lock = threading.Lock()
        self._watches: list[_Watch] = []
        self._announced: Mapping[str, tuple[MemberInfo, str]] = {}

    def members(self, group: str) -> Mapping[str, MemberInfo]:
        direct = self._registry.members(group)
        return {**_joined(self._roster.read()), **direct} if group == AGENT_GROUP else direct

    def watch(self, group: str, changed: Changed) -> Closeable:
        if group != AGENT_GROUP:
            return self._registry.watch(group, changed)
        watch = _Watch(self._registry, self._roster, changed)
        with self._lock:
            self._watches = [*(other for other in self._watches if not other.closed), watch]
        return watch

    def announce(self, view: RosterView) -> None:
        """Call the watchers if an agent has come or gone, or its readiness or labels have changed. For one thread."""
        states = {
            name: (boot.info, why_unready(view, boot)) for name, boot in view.boots.items() if not view.is_lost(boot)
        }
        if states != self._announced:
            self._announced = states
            for watch in self._watches:
                watch.call()

    def leases(self, agents: Iterable[str]) -> Mapping[str, Mapping[str, str]]:
        """Return what LiveAgents needs of leases. A joined agent without one is unready until it is lost."""
        view, names = self._roster.view, list(agents)
        found = dict(self._leases([name for name in names if name not in view.boots]))
        for name in names:
            if one := view.boots.get(name):
                found[name] = {**one.abilities, "joined": "1", "boot": one.boot, "unready": why_unready(view, one)}
        return found

    def register(self, group: str, member: str, info: MemberInfo) -> Registration:
        return self._registry.register(group, member, info)

    def campaign(self, office: str, candidate: str, lead: Callable[[Term], None]) -> Closeable:
        return self._registry.campaign(office, candidate, lead)

    def leader(self, office: str) -> tuple[str, int] | None:
        return self._registry.leader(office)

    def close(self) -> None:
        self._registry.close()


class _Watch:
    def __init__(self, registry: Registry, roster: Roster, changed: Changed) -> None:
        self._roster, self._changed, self._lock = roster, changed, threading.Lock()
        self._direct: Mapping[str, MemberInfo] | None = None
        self.closed = False
        self._watch = registry.watch(AGENT_GROUP, self.call)

    def call(self, direct: Mapping[str, MemberInfo] | None = None) -> None:
        with self._lock:
            if direct is not None:
                self._direct = direct
            if self._direct is not None and not self.closed:
                self._changed({**_joined(self._roster.view), **self._direct})

    def close(self) -> None:
        self.closed = True
        self._watch.close()


def _joined(view: RosterView) -> dict[str, MemberInfo]:
    return {name: boot.info for name, boot in view.boots.items() if not view.is_lost(boot)}
