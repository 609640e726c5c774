"""ApplyLock: the lock in Redis that lets only one `dts apply` run at a time."""

from common.redis_client.connect import redis_errors
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from stage5_ops.automation.apply.keys import lock_key


class ApplyLock:
    """Thread-safe; raises Unavailable and Unanswered."""

    def __init__(self, store: TaskStore, name: str = "") -> None:
        self._store, self._key = store, lock_key(store.keys, name)

    def read(self) -> dict[str, str]:
        """Return the fields of the lock; none if it is free."""
        with redis_errors():
            return {str(name): str(value) for name, value in self._store.redis.hgetall(self._key).items()}

    def change(self, verb: str, apply_id: str, seconds: int, *fields: str | int) -> bool:
        """Take, renew or release the lock, as `verb` says. Returns False if another apply has it, or it has expired."""
        scripts = Scripts(self._store.redis, self._store.keys, f"{__package__}.scripts")
        return bool(scripts.call("lock", "", [self._key], [verb, apply_id, seconds * 1000, *fields]))
