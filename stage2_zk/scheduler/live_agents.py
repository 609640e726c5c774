"""LiveAgents: lists the agents that can get tasks, from the registry and their leases."""

import logging
import threading
from collections.abc import Callable, Iterable, Mapping, Sequence, Set
from typing import NamedTuple

from common.clock import Clock
from common.contracts import Candidate, Closing, Info, Registry
from common.features.queries.overview import AGENT_LABEL
from common.features.stage5.teams.projects import Ownership
from common.features.stage5.trust import kinds_refused
from common.features.upgrades.agents import fields_lacking, takes_guests
from common.process.service import Service

log = logging.getLogger("dts.live")

AGENT_GROUP = "live-agents"
UNREADY = "unready"
"""The state of an agent that can't start tasks."""
LEASE_POLL_INTERVAL = 1.0
"""Seconds between two reads of the leases, unless the registry reports a change sooner."""
REGISTRY_POLL_INTERVAL = 5.0
"""Seconds between two reads of the registry, in case its watch missed a change."""

Leases = Callable[[Iterable[str]], Mapping[str, Mapping[str, str]]]
"""A function that returns the fields of each agent's lease. They are empty if the lease has expired (see
TaskReader.leases).
"""


class _Record(NamedTuple):
    """What the registry and the store have about an agent."""

    info: Info
    lease: Mapping[str, str]
    ownership: Ownership | None


class LiveAgents(Service):
    """Keeps a list of the live agents: those that are registered and have a lease for the same boot.

    `agents` can be called from many threads.
    """

    name = "live"

    def __init__(
        self,
        registry: Registry,
        leases: Leases,
        clock: Clock,
        unneeded_fields: Set[str] = frozenset(),
        ownerships: Callable[[], Mapping[str, Ownership]] = dict,
    ) -> None:
        """`unneeded_fields` are fields of tasks that agents of this stage don't have to understand.

        `ownerships` returns which projects of stage 5 may use each agent.
        """
        self._ownerships = ownerships
        self._registry = registry
        self._leases = leases
        self._clock = clock
        self._unneeded_fields = unneeded_fields
        self.wakeup: threading.Event = threading.Event()
        self._registered: Mapping[str, Info] = {}
        self._agents: Sequence[Candidate] = []
        self._watch: Closing | None = None
        self._sweep_at = 0.0
        self._unreadable: set[str] = set()
        self._known: dict[str, tuple[_Record, Candidate | None]] = {}

    def agents(self) -> Sequence[Candidate]:
        """Return the live agents. Until one of them changes, each call returns the same list object."""
        return self._agents

    def step(self) -> float:
        if self._watch is None:
            self._watch = self._registry.watch(AGENT_GROUP, self._on_members_changed)
        if self._clock.monotonic() >= self._sweep_at:
            self._registered = self._registry.members(AGENT_GROUP)
            self._sweep_at = self._clock.monotonic() + REGISTRY_POLL_INTERVAL
        self._refresh()
        return LEASE_POLL_INTERVAL

    def close(self) -> None:
        if self._watch:
            self._watch.close()

    def _on_members_changed(self, members: Mapping[str, Info]) -> None:
        self._registered = members
        self.wakeup.set()

    def _refresh(self) -> None:
        registered = self._registered
        leases = self._leases(list(registered))
        ownerships = self._ownerships()
        known = {}
        for name, info in registered.items():
            record = _Record(info, leases[name], ownerships.get(name))
            # An unchanged agent keeps its Candidate object, which also holds its counted tasks.
            old_record, agent = self._known.get(name, (None, None))
            if record != old_record:
                agent = self._build_live_agent(name, record)
            known[name] = record, agent
        self._known = known
        live = [agent for _, agent in known.values() if agent]
        # Callers detect a change by the identity of the list, so an equal list must not replace it.
        if set(live) != set(self._agents):
            self._agents = live

    def _build_live_agent(self, name: str, record: _Record) -> Candidate | None:
        """Return the agent if its registration is valid, and the registered boot has the lease."""
        agent = self._parse_registration(name, record.info)
        lease = record.lease
        if agent is None or lease.get("boot") != agent.boot:
            return None
        agent.ownership = record.ownership or agent.ownership
        agent.takes_guests = takes_guests(lease)
        agent.lacks = (fields_lacking(lease) - self._unneeded_fields) | kinds_refused(lease)
        agent.users = frozenset(filter(None, lease.get("users", "").split(",")))
        agent.unready = lease.get("unready", "")
        agent.shut = UNREADY if agent.unready else ""
        return agent

    def _parse_registration(self, name: str, info: Info) -> Candidate | None:
        """Return the agent that this registration describes.

        Returns None if the registration is invalid, and logs that once per agent.
        """
        try:
            agent = _candidate(name, info)
        except (KeyError, TypeError, ValueError) as error:
            if name not in self._unreadable:
                log.warning("agent %r is left out, because its registration is invalid: %r", name, error)
            self._unreadable.add(name)
            return None
        self._unreadable.discard(name)
        return agent


def _candidate(name: str, info: Info) -> Candidate:
    """Create a Candidate from an agent's registration. Raises KeyError, TypeError or ValueError if that is invalid."""
    weight = float(info.get("weight", 1))
    slots = int(info["slots"])
    is_valid = 0 < weight < float("inf") and slots > 0
    if not is_valid:
        raise ValueError(f"slots {slots}, weight {weight}")
    labels = {str(label): str(value) for label, value in dict(info.get("labels", {})).items()}
    labels[AGENT_LABEL] = name
    boot_id = str(info["boot"])
    types = frozenset(map(str, info.get("types", ())))
    return Candidate(name, boot_id, slots, weight, labels, types)
