"""LiveAgents: lists the agents that can get tasks, from the registry and their leases.

A lease is a record in Redis that expires unless its agent renews it. A Candidate describes a live agent to the code
that chooses an agent for each task.
"""

import logging
import threading
from collections.abc import Callable, Iterable, Mapping, Sequence, Set
from typing import NamedTuple

from common.clock import Clock
from common.contracts import Candidate, Closeable, MemberInfo, Registry
from common.domain.messages import ONLY_SUBTASKS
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


class _AgentRecord(NamedTuple):
    """What the registry and the store have about an agent."""

    info: MemberInfo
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
        """Set up a list of the agents that are in `registry` and have a lease. `leases` reads the leases by name.

        An old agent gets no task that uses a newer task field, unless that field is in `unneeded_fields`. The servers
        handle those fields, so the agent doesn't need to support them.
        `ownerships` returns, by agent name, which projects may run their tasks on that agent.
        """
        self._read_ownerships = ownerships
        self._registry = registry
        self._read_leases = leases
        self._clock = clock
        self._unneeded_fields = unneeded_fields
        self.wakeup: threading.Event = threading.Event()
        self._registrations: Mapping[str, MemberInfo] = {}
        self._agents: Sequence[Candidate] = []
        self._watch: Closeable | None = None
        self._next_registry_poll_at = 0.0
        self._logged_as_invalid: set[str] = set()
        self._cache: dict[str, tuple[_AgentRecord, Candidate | None]] = {}

    def agents(self) -> Sequence[Candidate]:
        """Return the live agents. Until one of them changes, each call returns the same list object."""
        return self._agents

    def step(self) -> float:
        """Watch and poll the registry, and update the list of live agents."""
        if self._watch is None:
            self._watch = self._registry.watch(AGENT_GROUP, self._on_members_changed)
        if self._clock.monotonic() >= self._next_registry_poll_at:
            self._registrations = self._registry.members(AGENT_GROUP)
            self._next_registry_poll_at = self._clock.monotonic() + REGISTRY_POLL_INTERVAL
        self._refresh_agents()
        return LEASE_POLL_INTERVAL

    def close(self) -> None:
        if self._watch:
            self._watch.close()

    def _on_members_changed(self, members: Mapping[str, MemberInfo]) -> None:
        """Store the registry's new list of agents, and wake this service to read their leases."""
        self._registrations = members
        self.wakeup.set()

    def _refresh_agents(self) -> None:
        """Read the leases of the registered agents, and rebuild the list of live agents."""
        registrations = self._registrations
        leases = self._read_leases(list(registrations))
        ownerships = self._read_ownerships()
        new_cache = {}
        for name, info in registrations.items():
            record = _AgentRecord(info, leases[name], ownerships.get(name))
            # An unchanged agent keeps its Candidate object, which also holds the count of its tasks.
            cached_record, agent = self._cache.get(name, (None, None))
            if record != cached_record:
                agent = self._build_live_agent(name, record)
            new_cache[name] = record, agent
        self._cache = new_cache
        live_agents = [agent for _, agent in new_cache.values() if agent]
        # Callers detect a change by the identity of the list, so an equal list must not replace it.
        if set(live_agents) != set(self._agents):
            self._agents = live_agents

    def _build_live_agent(self, name: str, record: _AgentRecord) -> Candidate | None:
        """Build a Candidate from an agent's registration and lease.

        Returns None if the registration is invalid, or if the lease has expired or is from another start of the agent.
        Each start has its own id, `boot`.
        """
        agent = self._parse_registration(name, record.info)
        lease = record.lease
        if agent is None or lease.get("boot") != agent.boot:
            return None
        agent.ownership = record.ownership or agent.ownership
        self._set_capabilities(agent, lease)
        if lease.get("unready") == ONLY_SUBTASKS:
            agent.only_subtasks = True
            return agent
        # Both fields hold a reason, or ''. `unready` is why the agent can't start tasks, and `shut` why it gets none.
        agent.unready = lease.get("unready", "")
        agent.shut = UNREADY if agent.unready else ""
        return agent

    def _set_capabilities(self, agent: Candidate, lease: Mapping[str, str]) -> None:
        """Record on the agent which tasks it can run, as its lease declares."""
        # Guests are tasks of projects that don't own the agent.
        agent.takes_guests = takes_guests(lease)
        unsupported_task_fields = fields_lacking(lease) - self._unneeded_fields
        refused_task_kinds = kinds_refused(lease)
        agent.lacks = unsupported_task_fields | refused_task_kinds
        user_names = lease.get("users", "").split(",")  # the Unix users as which it may run tasks
        agent.users = frozenset(name for name in user_names if name)

    def _parse_registration(self, name: str, info: MemberInfo) -> Candidate | None:
        """Return the agent that this registration describes.

        Returns None if the registration is invalid, and logs that once per agent.
        """
        try:
            agent = _candidate_from_registration(name, info)
        except (KeyError, TypeError, ValueError) as error:
            if name not in self._logged_as_invalid:
                log.warning("agent %r is left out, because its registration is invalid: %r", name, error)
            self._logged_as_invalid.add(name)
            return None
        self._logged_as_invalid.discard(name)
        return agent


def _candidate_from_registration(name: str, info: MemberInfo) -> Candidate:
    """Create a Candidate from an agent's registration. Raises KeyError, TypeError or ValueError if that is invalid."""
    weight = float(info.get("weight", 1))
    slots = int(info["slots"])
    is_valid = 0 < weight < float("inf") and slots > 0
    if not is_valid:
        raise ValueError(f"slots {slots}, weight {weight}")
    labels = {str(label): str(value) for label, value in dict(info.get("labels", {})).items()}
    labels[AGENT_LABEL] = name
    boot_id = str(info["boot"])  # changes each time the agent restarts
    types = frozenset(map(str, info.get("types", ())))
    return Candidate(name, boot_id, slots, weight, labels, types)
