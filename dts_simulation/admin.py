"""Admin: enrolls and revokes joined agents, and declares machines lost, with the real operations."""

from typing import Any

from common.store.keys import Keys
from common.store.tasks import TaskStore
from stage5_ops.agents.enrollment.identity_store import Identities
from stage5_ops.agents.enrollment.operations import Enrollment
from stage5_ops.agents.unreachable.operations import LostAgents
from stage5_ops.base.agent_api.protocol import credential_hash


class Admin:
    """`redis` is a client whose requests take no time and never fail."""

    def __init__(self, redis: Any, keys: Keys) -> None:
        self._store, self._identities = TaskStore(redis, keys), Identities(redis, keys)
        self._enrolled = 0

    def enroll(self, agent: str) -> str:
        """Return a new credential for an agent."""
        self._enrolled += 1
        credential = f"credential-{self._enrolled}"
        self._identities.enroll_local(agent, {}, credential_hash(credential))
        return credential

    def revoke(self, agent: str) -> None:
        Enrollment(self._store).revoke_agent(agent, "admin")

    def declare_lost(self, agent: str) -> None:
        LostAgents(self._store).declare_agent_lost(agent, "admin")

    def release_earlier_boots(self, agent: str) -> None:
        """Do what `dts agent lost` does for an agent that has started again. Does nothing if it is not connected."""
        operations = LostAgents(self._store)
        preview = operations.preview_agent_lost(agent)
        if preview and preview["connected"]:
            operations.declare_agent_lost(agent, "admin", preview["boot"])
