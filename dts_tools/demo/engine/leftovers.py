"""Finds what a system at rest has left behind, as far as this machine can see it."""

import threading
from collections.abc import Iterator
from pathlib import Path

from redis import Redis

from common.clock import Clock
from common.contracts import Registry
from common.domain.errors import Unavailable
from common.domain.status import IN_PROGRESS
from common.features.queries.reader import TaskReader
from common.redis_client.connect import redis_errors
from common.store.tasks import TaskStore
from dts_tools.demo.engine.task_processes import task_processes
from dts_tools.demo.engine.worlds import World
from dts_tools.doctor.history.leftovers import Leftovers, check_leftovers
from dts_tools.doctor.rules import CANCELS, DEADLINES, EXPIRY, GHOSTS, HOLDINGS, INDEXES, LEFTOVERS, QUEUES, REQUESTS
from dts_tools.doctor.stalled_work import GRACE
from dts_tools.doctor.store_check import StoreCheck, StoreCheckOptions

PLACES = frozenset({INDEXES, QUEUES, HOLDINGS, CANCELS, DEADLINES, GHOSTS, EXPIRY, LEFTOVERS, REQUESTS})
"""The doctor's rules about keys other than the hashes of tasks."""
DEAD_LETTERS = (":dead", ".dlq")
"""The suffixes of dead-letter lists and topics, which are reported elsewhere."""


def active_tasks(redis: Redis, reader: TaskReader) -> int:
    """Return how many tasks run or wait. The system is at rest if there are none. Raises Unavailable."""
    counts = reader.counts()
    with redis_errors():
        ready = int(redis.zcard(reader.keys.pending))
    return ready + sum(counts[status] for status in IN_PROGRESS)


def find_leftovers(redis: Redis, store: TaskStore, world: World | None, clock: Clock, retention: float) -> Leftovers:
    """Return everything that is left. Without a world, only the store is checked. Raises Unavailable."""
    examination = StoreCheck(store, redis, clock, StoreCheckOptions(retention))
    examination.run()
    groups = examination.tally.groups.values()
    found = [finding for group in groups if group.rule in PLACES for finding in group.findings]
    places = [f"{finding.subject}: {finding.seen}" for finding in found]
    if world is None:
        return Leftovers(places=places)
    home = world.home
    traffic, _ = world.tap.look() if world.tap else ((), {})
    return Leftovers(
        [f"pid {process.pid}: {process.task_id}, attempt {process.attempt}" for process in task_processes(home)]
        if home
        else [],
        places,
        {
            destination.name: destination.waiting
            for destination in traffic
            if not destination.name.endswith(DEAD_LETTERS)
        },
        list(agents_without_lease(world.registry, store)) if world.registry else [],
        spooled_bytes(home) if home else 0,
    )


def leftovers_at_rest(
    redis: Redis, store: TaskStore, world: World | None, clock: Clock, retention: float
) -> Leftovers | None:
    """Like `find_leftovers`, but None if the system is not at rest. If it finds any, it looks again after GRACE.

    The messages about a task outlast its end for a moment, and a schedule can start another one at any time.
    """
    counts = store.counts()
    if active_tasks(redis, store):
        return None
    left = find_leftovers(redis, store, world, clock, retention)
    if not any(check_leftovers(left)):
        return left
    clock.wait(threading.Event(), GRACE)
    left = find_leftovers(redis, store, world, clock, retention)
    return None if active_tasks(redis, store) or store.counts() != counts else left


def agents_without_lease(registry: Registry, reader: TaskReader) -> Iterator[str]:
    """Return registered agents whose boot has no lease. Raises Unavailable."""
    try:
        registered = registry.members("live-agents")
    except Unavailable:
        return
    leases = reader.leases(registered)
    for agent, info in sorted(registered.items()):
        if info.get("boot") != leases[agent].get("boot"):
            yield f"live-agents/{agent}: boot {info.get('boot')}, and the lease is that of {leases[agent].get('boot')}"


def spooled_bytes(home: Path) -> int:
    """Return how many bytes of results in this home are not stored yet."""
    return sum(path.stat().st_size for path in home.glob("cluster.data/*/spool/**/*") if path.is_file())
