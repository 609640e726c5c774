"""The hold: a system that was restored from a backup starts nothing until an operator resumes it.

The scripts that start something check the key `restore:hold`. stage5_ops/hosting/backup sets and removes it.
"""

from dataclasses import dataclass
from typing import Any

from redis import Redis

from common.features.queries.overview import RestoreHold
from common.redis_client.connect import redis_errors
from common.store.keys import Keys
from common.text.formatting import json_object
from common.text.phrases import Phrase, phrase
from common.text.timestamps import to_seconds_or_zero


@dataclass(frozen=True, slots=True)
class Hold:
    """The hold of a restored system. Times are ISO 8601 text."""

    since: str
    backup_at: str
    """When the backup was made."""
    complete: bool
    """False while the restore runs, or after it was interrupted."""

    @property
    def reason(self) -> Phrase:
        """Why nothing starts, and what to do."""
        if not self.complete:
            return phrase("hold-incomplete", "a restore has not finished; stop dts, and run `dts restore` again")
        return phrase("hold", "this system was restored from a backup, and starts nothing until `dts server resume`")

    def document(self) -> RestoreHold:
        """Return the hold as a JSON object."""
        return {"since": self.since, "backupAt": self.backup_at, "complete": self.complete, "because": self.reason}


def read_hold(redis: Redis, keys: Keys) -> Hold | None:
    """Return the hold; None if there is none. Raises Unavailable."""
    with redis_errors():
        found: dict[Any, Any] = redis.hgetall(keys.restore_hold)
    return Hold(found.get("since", ""), found.get("backupAt", ""), "restoring" not in found) if found else None


def last_hold_began(redis: Redis, keys: Keys) -> float:
    """Return when the last hold that has ended began, in seconds since 1970; 0 without one. Raises Unavailable."""
    with redis_errors():
        last = redis.lindex(keys.past_holds, -1)
    return to_seconds_or_zero(json_object(str(last or "{}")).get("since", ""))
