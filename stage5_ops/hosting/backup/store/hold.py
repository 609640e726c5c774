"""Sets and ends the hold of a restored system. common.features.queries.hold reads it."""

from common.domain.status import Answer
from common.store.scripts import Scripts
from common.store.tasks import TaskStore

BY = "cli"


class HoldControl:
    """Raises Unavailable and Unanswered."""

    def __init__(self, store: TaskStore) -> None:
        self._keys = store.keys
        self._scripts = Scripts(store.redis, store.keys, f"{__package__}.scripts")

    def begin_restore(self, restore_id: str, backup_at: str) -> Answer:
        """Put the store on hold, as incomplete. CONFLICT if it has a complete restore."""
        keys = [self._keys.restore_hold]
        return Answer(self._scripts.call("begin_restore", BY, keys, [restore_id, backup_at]))

    def end_restore(self, restore_id: str, *, led: bool) -> Answer:
        """Mark the restore as complete. CONFLICT if another one has taken over."""
        keys = [self._keys.restore_hold, self._keys.epoch]
        return Answer(self._scripts.call("end_restore", BY, keys, [restore_id, int(led)]))

    def resume(self) -> Answer:
        """End the hold. SAME if there is none; STALE_STATE if the restore has not finished."""
        keys = [self._keys.restore_hold, self._keys.past_holds]
        return Answer(self._scripts.call("resume", BY, keys, []))
