"""Checks for work that nobody does: tasks and messages of agents that are gone, and retries that are late.

An agent that comes back takes up its work by itself. So a finding counts only if it is still there some seconds later.
"""

from collections.abc import Iterable, Iterator
from datetime import UTC, datetime

from redis import Redis

from common.domain.status import IN_PROGRESS
from common.domain.task import Task
from common.features.queries.reader import TaskReader
from common.redis_client.connect import redis_errors
from common.store.keys import Keys
from dts_tools.doctor.rules import ENDLESS, HELD, KEPT, LEASES, OVERDUE, PARKED, UNPLACED, UNREACHABLE, Finding
from dts_tools.doctor.scanning import scan_members
from dts_tools.doctor.task_data import TaskData, TaskInspector
from dts_tools.doctor.tasks import BATCH

GRACE = 5.0
"""Seconds between the two checks. Agents check their tasks every two seconds."""
LATE = 10.0
"""After how many seconds a due retry is late. Usually it is started within a fifth of a second."""


class StalledWorkCheck:
    """Checks assigned tasks and retries, the leases of these agents and the messages of these consumers.

    Raises Unavailable.
    """

    def __init__(self, redis: Redis, keys: Keys, agents: Iterable[str], consumers: Iterable[str]) -> None:
        self._redis, self._keys, self._looker = redis, keys, TaskInspector(redis, keys)
        self._agents, self._consumers = sorted(agents), sorted(consumers)

    def look(self) -> set[Finding]:
        """Return the current findings."""
        waiting = {*self._overdue(), *self._unwoken(), *self._unplaced()}
        return {*self._uncovered(), *self._endless(), *self._held(), *waiting}

    def _unwoken(self) -> Iterator[Finding]:
        keys = self._keys
        with redis_errors():
            now, _ = self._redis.time()
            for index in (keys.limit_wait_queues, keys.rate_wait_queues):
                for name in self._redis.zrangebyscore(index, "-inf", (now - LATE) * 1000, 0, KEPT):
                    yield Finding(PARKED, keys.parked(str(name)), f"its check was due more than {LATE:g} s ago")
            for line in TaskReader(self._redis, keys).wait_queues():
                if line.since and not line.why and self._redis.zscore(keys.pending, line.first.task_id) is None:
                    yield Finding(PARKED, line.first.task_id, f"is next for a free slot, but not in {keys.pending}")

    def _unplaced(self) -> Iterator[Finding]:
        for task in TaskReader(self._redis, self._keys).unplaceable(KEPT):
            yield Finding(UNPLACED, task.task_id, task.waiting)

    def _uncovered(self) -> Iterator[Finding]:
        for status in sorted(IN_PROGRESS):
            for part in scan_members(self._redis, self._keys.index(status), BATCH):
                # Read the tasks before the leases. Otherwise a lease that was just acquired would be missed.
                facts = [task for task in self._looker.look(part) if task.status in IN_PROGRESS]
                boots = self._boots({task.fields.agent for task in facts})
                for task in facts:
                    boot = boots[task.fields.agent]
                    if not boot or boot != task.fields.boot:
                        yield self._awaited(task) or _uncovered(task, boot)

    def _awaited(self, facts: TaskData) -> Finding | None:
        """Return a warning if the task has `onAgentLost: wait`, and may still run."""
        (task,) = TaskReader(self._redis, self._keys).get_many_or_errors([facts.task_id])
        if not isinstance(task, Task) or not task.wait_until:
            return None
        with redis_errors():
            now, _ = self._redis.time()
        if task.wait_until < datetime.fromtimestamp(now, UTC).isoformat():
            return None
        return Finding(UNREACHABLE, task.task_id, f"waits for agent {task.agent!r} until {task.wait_until}")

    def _boots(self, agents: Iterable[str]) -> dict[str, str]:
        """Return the boot in each agent's lease; '' without a lease."""
        names = sorted(agents)
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for name in names:
                pipe.hget(self._keys.agent(name), "boot")
            answers = pipe.execute(raise_on_error=False)
        return {name: boot if isinstance(boot, str) else "" for name, boot in zip(names, answers, strict=True)}

    def _endless(self) -> Iterator[Finding]:
        leases = [self._keys.agent(agent) for agent in self._agents]
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for lease in leases:
                pipe.ttl(lease)
            answers = pipe.execute()
        for lease, ttl in zip(leases, answers, strict=True):
            if ttl == -1:
                yield Finding(ENDLESS, lease, "has no TTL")

    def _held(self) -> Iterator[Finding]:
        queue, keys = self._keys.tasks_queue, self._keys
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for consumer in self._consumers:
                pipe.hlen(keys.in_flight_messages(queue, consumer))
                pipe.llen(keys.moving(queue, consumer))
                pipe.exists(keys.agent(consumer))
            answers = pipe.execute(raise_on_error=False)
        for at, consumer in enumerate(self._consumers):
            *counts, lives = answers[3 * at : 3 * at + 3]
            count = sum(number for number in counts if isinstance(number, int))
            if count and not lives:
                yield Finding(
                    HELD,
                    keys.in_flight_messages(queue, consumer),
                    f"{count} messages are held by {consumer}, which is not running",
                )

    def _overdue(self) -> Iterator[Finding]:
        with redis_errors():
            now, _ = self._redis.time()
            due_before = (now - LATE) * 1000
            late = self._redis.zrange(self._keys.delayed, "-inf", due_before, byscore=True, offset=0, num=KEPT)
        for task_id in late:
            yield Finding(
                OVERDUE, str(task_id), f"was due more than {LATE:g} s ago, but is still in {self._keys.delayed}"
            )


def _uncovered(facts: TaskData, boot: str) -> Finding:
    fields = facts.fields
    gone = f"has a new boot, {boot}, which has not taken it back" if boot else "has no lease"
    return Finding(
        LEASES,
        facts.task_id,
        f"agent {fields.agent!r} {gone}: {fields.status}, attempt {fields.attempt}, boot {fields.boot!r}",
    )
