"""The background service of every task-manager that forgets revoked agents."""

import logging
from collections.abc import Sequence

from common.process.service import Service
from common.startup.resources import Resources
from common.store.tasks import TaskStore
from stage5_ops.agents.enrollment.identity_store import Identities

log = logging.getLogger("dts.agents")

LONGEST_INTERVAL = 600.0
"""The most seconds between two rounds."""


class RevokedAgentsScan(Service):
    """Forgets the agents that were revoked at least `forget_after` seconds ago, so that they cost nothing."""

    name = "revoked-agents"

    def __init__(self, store: TaskStore, forget_after: float) -> None:
        self._identities = Identities(store.redis, store.keys)
        self._forget_after = forget_after

    def step(self) -> float:
        revoked = [identity.agent for identity in self._identities.all() if identity.revoked]
        if forgotten := [agent for agent in revoked if self._identities.forget(agent, self._forget_after)]:
            log.info("forgot revoked agents: %d", len(forgotten))
        return min(LONGEST_INTERVAL, self._forget_after / 4)


def manager_services(resources: Resources, store: TaskStore) -> Sequence[Service]:
    """Return the services of this plug-in."""
    return [RevokedAgentsScan(store, resources.settings.forget)]
