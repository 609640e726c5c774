"""SeparateStop: keeps a stopping server up while its agent, `dts server agent`, stops too and finishes its tasks.

Without the server, that agent would lose its lease and end the tasks. The server is not its parent, so it learns of
the stop from the lease. Then it waits for the agent's process, which uploads the last files after its lease has ended.
If that process is in another container, only the lease shows that the agent is still there.
"""

import logging
import time
from collections.abc import Callable
from pathlib import Path

from common.domain.errors import Unavailable
from common.redis_client.connect import connect
from common.settings import Settings
from common.store.keys import Keys
from common.store.tasks import TaskStore
from stage1_mvp.agent.safety.fence import FENCE_PROCESS_NAME
from stage5_ops.base.agent_api.protocol import WHILE_STOPPING
from stage5_ops.base.store.leases import StoredLease, read_lease

log = logging.getLogger("dts.server")

ANNOUNCED_WITHIN = 2.0
"""How many seconds a busy agent gets to show a stop, because its signal may arrive together with the server's."""


class SeparateStop:
    """Create it when the server begins to stop. `has_store` returns False if a request to the store would block."""

    def __init__(self, agent: str, settings: Settings, has_store: Callable[[], bool]) -> None:
        self._agent = agent
        self._settings = settings
        self._has_store = has_store
        self._began = time.monotonic()
        self._read_at = self._began
        self._fence_pid = ""
        self.awaited_boot = ""
        """The boot of the agent that was seen stopping with tasks; '' if there was none."""

    def needs_server(self) -> bool:
        """Return whether the server should keep serving. Call it repeatedly."""
        if self._is_over_limit():
            return False
        if self._fence_pid:
            return _is_running_fence(self._fence_pid)
        try:
            if self._has_store():
                with connect(self._settings.redis_url, repeats=0) as redis:
                    return self._check(TaskStore(redis, Keys(self._settings.namespace)))
        except Unavailable as error:
            log.debug("can't read the lease of the local agent: %s", error)
        # The store may come back before the lease expires.
        return bool(self.awaited_boot) and time.monotonic() - self._read_at < self._settings.joined_lease

    def _is_over_limit(self) -> bool:
        if self._settings.drain is None:
            return False
        # An agent with the same limit then ends its tasks, and has to report that.
        limit = self._settings.drain + self._settings.grace + ANNOUNCED_WITHIN
        return time.monotonic() - self._began > limit

    def _check(self, store: TaskStore) -> bool:
        lease = read_lease(store, self._agent, StoredLease.boot, StoredLease.pid, StoredLease.unready)
        self._read_at = time.monotonic()
        if self.awaited_boot:
            return lease.boot == self.awaited_boot
        task_ids = [task.task_id for task in store.in_flight_tasks(self._agent)]
        if not (lease.boot and task_ids):
            return False
        if lease.unready not in WHILE_STOPPING:
            return self._read_at - self._began < ANNOUNCED_WITHIN
        self.awaited_boot = lease.boot
        self._fence_pid = lease.pid if _is_running_fence(lease.pid) else ""
        drain = self._settings.drain
        within = "" if drain is None else f", for up to {drain:g} s (DTS_DRAIN)"
        log.info(
            "stopping: waiting for %d running tasks of the local agent, which stops too%s: %s. "
            "A second Ctrl-C or SIGTERM stops the server without them",
            len(task_ids),
            within,
            ", ".join(task_ids),
        )
        return True


def _is_running_fence(pid: str) -> bool:
    """Return whether this is the main process of an agent, and has not ended."""
    try:
        name, state = Path(f"/proc/{int(pid)}/stat").read_bytes().split()[1:3]
    except OSError, ValueError:
        return False
    return name == b"(%s)" % FENCE_PROCESS_NAME and state != b"Z"
