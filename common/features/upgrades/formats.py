"""The store's format: a number that says how its data is laid out. stage5_ops/migrations converts earlier formats."""

from redis import Redis

from common.domain.errors import Outdated
from common.features.upgrades.versions import NUMBERED_FORMAT
from common.process.release import release
from common.redis_client.connect import redis_errors
from common.store.keys import Keys
from common.store.scripts import Scripts

FORMAT = 9
"""The format that this release reads and writes."""
UNNUMBERED = 2
"""The format of a store that has data, but no number. Format 1 is a part of it."""


def read_format(redis: Redis, keys: Keys) -> int:
    """Return the store's format. Raises Outdated if it is newer than ours, and Unavailable."""
    with redis_errors():
        found = int(redis.hget(keys.format, "number") or UNNUMBERED)
    if found > FORMAT:
        raise Outdated(
            f"the store has format {found}, and dts {release()} reads only formats up to {FORMAT}. A newer release "
            "has used it: install that one here, too. `dts docs upgrade` explains how to go back"
        )
    return found


def is_of_earlier_release(redis: Redis, keys: Keys) -> bool:
    """Return whether an earlier release has certainly written the store last. Writes nothing. Raises Unavailable."""
    if read_format(redis, keys) == FORMAT:
        return False
    # Stores without a number have the epoch of their leader under this name.
    with redis_errors():
        return bool(redis.exists(keys.format, f"{keys.namespace}leader:epoch"))


def needs_migration(redis: Redis, keys: Keys) -> bool:
    """Return whether the store has an earlier format. A new store gets ours. Raises Outdated and Unavailable."""
    if read_format(redis, keys) == FORMAT:
        return False
    script_keys = [keys.format, keys.used_features, keys.schedules, keys.restore_hold]
    Scripts(redis, keys).call("number_new_store", "", script_keys, [FORMAT, NUMBERED_FORMAT])
    return read_format(redis, keys) < FORMAT
