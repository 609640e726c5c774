"""Stores the results and output that waited in the Redis bus at the time of a backup.

The restored system may use Kafka, and would then never read these lists.
"""

from collections.abc import Callable
from contextlib import closing

from redis import Redis

from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.queues.redis.bus import RedisBus
from common.store.tasks import TaskStore
from stage3_kafka.manager.log_writer import LogWriter
from stage3_kafka.manager.manager import Manager

BY = "restore"
"""The caller's name in the histories."""


def store_waiting_updates(store: TaskStore, client: Callable[..., Redis]) -> int:
    """Do the work of a task-manager until the lists are empty. Returns how many messages waited.

    `client` creates a client of the store's Redis. Raises Unavailable.
    """
    keys, clock = store.keys, SystemClock()
    with closing(RedisBus(client, keys, IdGenerator(clock), session_timeout=0)) as bus:

        def waiting(queue: str) -> int:
            status, logs = (
                destination.waiting
                for destination in bus.traffic()
                if destination.name in (keys.status_queue, keys.logs_queue)
            )
            return status if queue == keys.status_queue else logs

        count = waiting(keys.status_queue) + waiting(keys.logs_queue)
        # Output first, because a result brings the end of it.
        for queue, role in (
            (keys.logs_queue, LogWriter(bus.logs(), store, BY)),
            (keys.status_queue, Manager(bus.status(), store, BY, clock)),
        ):
            while waiting(queue):
                role.step()
    return count
