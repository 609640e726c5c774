"""Lets a server that was killed lead again at once, instead of after its old session. Internal."""

from common.process.settings import Settings
from common.store.tasks import TaskStore
from common.transports.redis.client import redis_errors

_END_TERM = """
if redis.call('HGET', KEYS[1], 'candidate') == ARGV[1] then redis.call('HSET', KEYS[1], 'until', 0) end
"""


def end_own_term(store: TaskStore, settings: Settings) -> None:
    """End the term of this server's last scheduler. Call it under the directory's lock. Raises Unavailable.

    That scheduler is dead, because the lock was free. If another one has the same name, the next epoch keeps it out.
    """
    if not settings.zookeeper:
        with redis_errors():
            store.redis.eval(_END_TERM, 1, store.keys.office("scheduler"), settings.scheduler)
