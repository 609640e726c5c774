"""RegistrationCheck: finds direct agents that run, but get no tasks because the registry lacks them."""

from contextlib import suppress
from dataclasses import replace

from common.contracts import Registry
from common.domain.errors import Unavailable
from common.text.phrases import phrase
from stage2_zk.scheduler.live_agents import AGENT_GROUP
from stage5_ops.base.problems import ProblemKind as Kind
from stage5_ops.system.problems.finding.fleet import Fleet, State
from stage5_ops.system.problems.finding.survey import Survey

UNREGISTERED = phrase("found.unregistered", "it is running, but is missing from the registry")
REGISTERS_WITHIN = 10.0
"""How many seconds an agent has to register, after its start or an outage of the registry."""


class RegistrationCheck:
    """Keep it from round to round."""

    def __init__(self, registry: Registry | None) -> None:
        self._registry = registry
        self._missing_since: dict[str, float] = {}

    def marked(self, fleet: Fleet, survey: Survey) -> Fleet:
        """Return the fleet, in which such agents are unready."""
        direct = {name for name, agent in fleet.agents.items() if agent.state is State.READY and not agent.joined}
        known = {name for name in direct if f"{Kind.AGENT_UNREADY}:{name}" in survey.known_anywhere}
        missing = self._missing(direct, survey)
        if missing is None:
            # A missing answer is not a repair.
            missing = known.intersection(self._missing_since)
        self._missing_since = {name: self._missing_since.get(name, survey.now) for name in missing}
        agents = dict(fleet.agents)
        for name in missing:
            if name in known or self._is_overdue(name, survey):
                agents[name] = replace(agents[name], state=State.UNREADY, unready=UNREGISTERED)
        return replace(fleet, agents=agents)

    def _missing(self, agents: set[str], survey: Survey) -> set[str] | None:
        """Returns None if the registry does not answer."""
        if not (agents and self._registry):
            return set()
        if survey.cluster["schedulers"] is not None:
            with suppress(Unavailable):
                return agents.difference(self._registry.members(AGENT_GROUP))
        return None

    def _is_overdue(self, name: str, survey: Survey) -> bool:
        """Only the time until its last heartbeat counts, because the lease of a dead agent outlasts its session."""
        load = survey.cluster.get("loads", {}).get(name)
        if not load:
            return False
        return survey.now - load["age"] - self._missing_since[name] >= REGISTERS_WITHIN
