"""Fleet: the state of each agent, and which tasks it can run, or could before it went away."""

from collections.abc import Container, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import Enum, auto
from functools import cached_property

from common.contracts import Candidate
from common.features.queries.overview import AGENT_LABEL
from common.features.stage5.teams.projects import Ownership
from common.features.stage5.trust import PROGRESS, kinds_refused
from common.features.upgrades.agents import fields_lacking, takes_guests
from common.store.tasks import TaskStore
from common.strategies.pool import Requirements, fits
from common.text.formatting import json_object
from common.text.phrases import decode_phrases, phrase, with_phrases
from stage5_ops.agents.presence.store import STALLED, STALLS_WITHIN
from stage5_ops.base.agent_api.protocol import WHILE_STOPPING
from stage5_ops.base.problems import ProblemKind
from stage5_ops.base.store.leases import StoredLease
from stage5_ops.system.problems.finding.store import AgentRow, SurveyStore

RETURNS_WITHIN = 60.0
"""How many seconds a joined agent has to come back after an outage of the server."""
API_GAP = 20.0
"""The API is down if it has not served the joined agents for so many seconds."""
PROBATION = 120.0
"""For how many seconds the problem of a quarantine outlasts it, because the next one often follows."""
QUARANTINED = phrase("found.quarantined", "it is in quarantine, because it keeps crashing or starts no tasks")
LOSES_LEASE = phrase("found.loses-lease", "it keeps losing its lease")
SERIES = 3
"""After so many lost leases or stalls in a row, an agent counts as unready between them, too."""
LAPSES_WITHIN = 4
"""Lost leases count as a series while they are at most so many lengths of a lease apart."""


class State(Enum):
    """The earlier its state is listed, the sooner an agent is expected to take tasks."""

    READY = auto()
    UNKNOWN = auto()
    """It may be about to come back, or its record is damaged."""
    UNREADY = auto()
    LOST = auto()
    DRAINED = auto()
    STOPPED = auto()
    REVOKED = auto()


@dataclass(frozen=True, slots=True)
class Agent:
    """An agent that has had a lease."""

    name: str
    state: State
    abilities: Candidate
    host: str
    joined: bool
    unready: str
    seen_at: str
    """Only if it has no lease."""
    failing: str
    """See StoredLease."""
    lease: StoredLease


@dataclass(frozen=True)
class Fleet:
    """All agents, sorted by name."""

    agents: Mapping[str, Agent]
    cut_off: Sequence[str] = ()
    """The joined agents that have no lease, because the API is down."""

    def serving(self, project: str, machines: Mapping[str, Ownership]) -> Fleet:
        """Return the agents that a project owns or has borrowed."""
        usual = Ownership()
        agents = {name: agent for name, agent in self.agents.items() if machines.get(name, usual).serves(project)}
        for name in agents.keys() & machines.keys():
            agents[name] = replace(agents[name], abilities=replace(agents[name].abilities, ownership=machines[name]))
        return Fleet(agents, self.cut_off)

    def borrowed_by(self, project: str) -> set[str]:
        """Return the agents that a project has borrowed. Call it on the result of `serving`."""
        return {name for name, agent in self.agents.items() if project in agent.abilities.ownership.guests}

    def with_labels(self, labels: Iterable[tuple[str, str]]) -> list[Agent]:
        """Return the agents that have all these labels."""
        groups = sorted((self._by_label.get(label, {}) for label in labels), key=len) or [self.agents]
        return [agent for name, agent in groups[0].items() if all(name in group for group in groups)]

    def ready_for(self, requirements: Requirements) -> tuple[str, ...]:
        """Return the names of the agents that take tasks with these requirements, whether they are full or not."""
        ready = (agent for agent in self.with_labels(requirements[1]) if agent.state is State.READY)
        return tuple(agent.name for agent in ready if fits(agent.abilities, requirements))

    @cached_property
    def _by_label(self) -> Mapping[tuple[str, str], Mapping[str, Agent]]:
        found: dict[tuple[str, str], dict[str, Agent]] = {}
        for name, agent in self.agents.items():
            for label in agent.abilities.labels.items():
                found.setdefault(label, {})[name] = agent
        return found


class FleetReader:
    """Decodes only the records that have changed since the last round."""

    def __init__(self, store: TaskStore) -> None:
        self._store = SurveyStore(store)
        self._decoded: dict[AgentRow, tuple[Agent, float]] = {}
        self._lapses: dict[str, tuple[int, int]] = {}
        """For each agent, when it last lost its lease (ms), and how often in a row."""

    def read(self, now: float, problems: Container[str] = ()) -> Fleet:
        """`problems` has the ids of the known problems."""
        rows, drained, quarantined = self._store.agents()
        self._decoded = {row: self._decoded.get(row) or (_agent(*row), now) for row in rows}
        cut_off = [row for row in rows if row.expected and self._decoded[row][0].state is State.UNKNOWN]
        if cut_off and not 0 < self._store.api_served_at() < now - API_GAP:
            cut_off = []
        # Their time to come back begins when the API is back.
        self._decoded |= {row: (self._decoded[row][0], now) for row in cut_off}
        agents = {}
        for agent, since in self._decoded.values():
            # Only a leader gives agents up, and there may be none.
            overdue = agent.state is State.UNKNOWN and agent.seen_at and abs(now - since) > RETURNS_WITHIN
            agents[agent.name] = replace(agent, state=State.LOST) if overdue else agent
        agents = {name: self._with_trouble(agent, now, problems) for name, agent in agents.items()}
        for name, until in quarantined.items():
            known = f"{ProblemKind.AGENT_UNREADY}:{name}" in problems
            lasts = until + (PROBATION if known else 0) > now
            if lasts and name in agents and agents[name].state in (State.READY, State.UNKNOWN, State.LOST):
                agents[name] = replace(agents[name], state=State.UNREADY, unready=QUARANTINED)
        for name in agents.keys() & drained:
            if agents[name].state is not State.REVOKED:
                agents[name] = replace(agents[name], state=State.DRAINED)
        return Fleet(agents, [row.name for row in cut_off])

    def direct_agents(self) -> list[str]:
        """Return the names of the agents that have not joined, as of the last `read`."""
        return [agent.name for agent, _ in self._decoded.values() if not agent.joined]

    def _with_trouble(self, agent: Agent, now: float, problems: Container[str]) -> Agent:
        trouble = self._recurring_trouble(agent, now, known=f"{ProblemKind.AGENT_UNREADY}:{agent.name}" in problems)
        if trouble and agent.state in (State.READY, State.UNKNOWN):
            return replace(agent, state=State.UNREADY, unready=trouble)
        return agent

    def _recurring_trouble(self, agent: Agent, now: float, *, known: bool) -> str:
        """Count a lost lease, and return what keeps happening to this agent, or ''. `known`: it has a problem."""
        lease = agent.lease
        if lapsed_at := lease.lapsed_at_ms:
            within = LAPSES_WITHIN * lease.length_ms
            # A reader that takes over continues the series, because its end would be sent as a repair.
            last, count = self._lapses.get(agent.name, (lapsed_at, SERIES if known else 1))
            if lapsed_at != last:
                count = count + 1 if lapsed_at < last + within else 1
            self._lapses[agent.name] = lapsed_at, count
            if count >= SERIES and 1000 * now < lapsed_at + within:
                return LOSES_LEASE
        else:
            self._lapses.setdefault(agent.name, (0, 0))
        return STALLED if lease.stalls >= SERIES and now < lease.stalled_until_ms / 1000 + STALLS_WITHIN else ""


def _agent(name: str, lease: str, seen: str, expected: str) -> Agent:
    fields = {field: str(value) for field, value in json_object(lease or seen).items() if value}
    stored = StoredLease(fields)
    unready = with_phrases(stored.unready, decode_phrases(stored.unready_id))
    if stored.revoked:
        state = State.REVOKED
    elif "stopped" in fields or unready in WHILE_STOPPING:
        state = State.STOPPED
    elif expected or stored.silent or not (lease or "at" in fields):
        state = State.UNKNOWN
    elif lease:
        state = State.UNREADY if unready else State.READY
    else:
        state = State.LOST
    labels = {label: str(value) for label, value in json_object(stored.labels_json or "{}").items()}
    abilities = Candidate(
        name,
        boot="",
        slots=1,
        labels=labels | {AGENT_LABEL: name},
        types=stored.types,
        users=frozenset(stored.users.split(",")),
        lacks=kinds_refused(fields) | fields_lacking(fields) if lease else kinds_refused(fields) - {PROGRESS},
        takes_guests=takes_guests(fields) or not lease,
    )
    return Agent(
        name,
        state,
        abilities,
        stored.host or name,
        stored.joined,
        unready,
        fields.get("at", ""),
        stored.failing,
        stored,
    )
