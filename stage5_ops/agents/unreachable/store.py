"""The tasks with `onAgentLost: wait` that wait for their agents. scripts/wait.lua notes them."""

from redis import Redis

from common.domain.batches import batches
from common.domain.status import Answer, Status
from common.features.queries.overview import UnreachableAgent
from common.redis_client.connect import redis_errors
from common.store import SCRIPT_BATCH_SIZE
from common.store.assign import EVICTION_TTL
from common.store.keys import Keys
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from stage5_ops.base.store.field_reads import read_fields
from stage5_ops.base.store.tasks import StoredTask

_OF_WAITING = (StoredTask.status, StoredTask.agent, StoredTask.unreachable_since, StoredTask.wait_until)


class UnreachableStore:
    """Thread-safe; raises Unavailable and Unanswered. Repeating a call is safe."""

    def __init__(self, store: TaskStore) -> None:
        self._redis, self._keys = store.redis, store.keys
        self._scripts = Scripts(store.redis, store.keys, f"{__package__}.scripts")

    def forget_returned(self) -> None:
        """Remove the tasks from tasks:unreachable that don't wait for their agents any more."""
        used = [self._keys.unreachable, self._keys.task_prefix, self._keys.agent("")]
        for batch in batches(_waiting_ids(self._redis, self._keys), SCRIPT_BATCH_SIZE):
            self._scripts.call("forget_unreachable", "", used, batch)

    def declare_lost(self, agent: str, by: str, spare: str) -> tuple[Answer, list[str]]:
        """Release the tasks that wait for an agent. Returns the answer of declare_lost.lua, and their ids."""
        keys = self._keys
        used = [keys.agent(agent), keys.in_flight_tasks(agent), keys.evicted, keys.task_prefix]
        answer, *task_ids = self._scripts.call("declare_lost", by, used, [agent, EVICTION_TTL * 1000, spare])
        return Answer(answer), task_ids


def unreachable_agents(redis: Redis, keys: Keys) -> list[UnreachableAgent]:
    """Return the agents for which tasks wait; the one that has been away longest comes first. Raises Unavailable."""
    hashes = read_fields(redis, map(keys.task, _waiting_ids(redis, keys)), _OF_WAITING, strict=False)
    agents: dict[str, UnreachableAgent] = {}
    for task in map(StoredTask, hashes):
        if task.status == Status.RUNNING and (since := task.unreachable_since):
            one = agents.setdefault(task.agent, {"agent": task.agent, "since": since, "until": "", "tasks": 0})
            one.update({"until": max(one["until"], task.wait_until), "tasks": one["tasks"] + 1})
    return list(agents.values())


def _waiting_ids(redis: Redis, keys: Keys) -> list[str]:
    with redis_errors():
        return [str(task_id) for task_id in redis.zrange(keys.unreachable, 0, -1)]
