"""DirectWaiting: the API of `dts server` waits for tasks and assignments at the store itself.

These calls were most of the RPC calls of a run. All changes of tasks, secrets and the archive stay with task-managers.
"""

from collections.abc import Sequence

from common.domain.errors import Unavailable
from common.features.queries.reader import Progress
from common.redis_client.errors import is_refused_for_all_clients
from common.redis_client.when_full import write_nothing
from common.rpc.client import RpcClient
from common.startup.resources import Resources
from stage5_ops.agents.gateway.operations import Gateway
from stage5_ops.agents.gateway.scheduling.wakeup_store import Wakeups
from stage5_ops.agents.presence.store import REACHABLE_EVERY
from stage5_ops.base.agent_api.protocol import POLL
from stage5_ops.base.store.tasks import read_progress
from stage5_ops.system.submissions.grouping import GroupingService


class DirectWaiting(GroupingService):
    """Gives the same answers as a task-manager. Thread-safe, but only one thread may call `agent_wakeups`."""

    def __init__(self, managers: RpcClient, resources: Resources) -> None:
        super().__init__(managers, resources.clock)
        self._store = resources.store()
        self._own_gateway, self._gateway = Gateway(self._store), Gateway.on(self._remote)
        self._wakeups = Wakeups(self._store.redis, self._store.keys)
        self._proof_due = float("-inf")
        self._client_without_retries = resources.redis(repeats=0)

    def why_not_ready(self) -> str:
        """Return why requests can't be served now, or ''. Waits and polls need this process's own link to the store."""
        try:
            write_nothing(self._client_without_retries, self._store.keys.namespace)
        except Unavailable as error:
            # Otherwise a load balancer would drop all servers, and nobody could read the cause in the console.
            if not is_refused_for_all_clients(error):
                return f"this server can't use the store: {error}"
        # Imported here, because the other parts of the server don't need Flask.
        from stage4_api.api.process import why_not_ready

        return why_not_ready(self)

    def watch(self, task_id: str, kind: str, watcher: str) -> Progress | None:
        return self._store.watch(task_id, kind, watcher)

    def hints(self, watcher: str, wait: float) -> list[str]:
        return self._store.hints(watcher, wait)

    def progress(self, task_ids: Sequence[str]) -> list[Progress | None]:
        """A task-manager answers for several tasks, and for one that is missing, damaged or archived."""
        if len(task_ids) == 1 and (progress := read_progress(self._store, task_ids[0])):
            return [progress]
        return self._remote.progress(task_ids)

    def agent_request(self, path: str, credential_hash: str, body: str, lease: float) -> tuple[str, str]:
        """See Gateway.agent_request. A poll only reads."""
        gateway = self._own_gateway if path == POLL.path else self._gateway
        return gateway.agent_request(path, credential_hash, body, lease)

    def agent_requests(self, path: str, requests: Sequence[Sequence[str]], lease: float) -> list[tuple[str, str]]:
        """See Gateway.agent_requests."""
        gateway = self._own_gateway if path == POLL.path else self._gateway
        return gateway.agent_requests(path, requests, lease)

    def agent_wakeups(self, cursor: str, wait: float) -> tuple[str, list[str]]:
        """See Gateway.agent_wakeups. Only a call through a task-manager proves that agents can reach the server."""
        now = self._clock.monotonic()
        if cursor and now < self._proof_due:
            return self._wakeups.after(cursor, max(0.001, min(wait, self._proof_due - now)))
        self._proof_due = now + REACHABLE_EVERY / 2
        return self._gateway.agent_wakeups(cursor, wait)
