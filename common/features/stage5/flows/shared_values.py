"""Reads the large values that many tasks of a workflow share in stage 5.

Such a task has a placeholder for each of them in `env` or `kwargs`, and its field SHARED says where they are stored.
stage5_ops/automation/jobs/flows/sharing.py writes them.
"""

from collections.abc import Iterable
from math import inf
from typing import TYPE_CHECKING, Any

from common.features.stage5.trust import SHARED
from common.store.keys import Keys

if TYPE_CHECKING:
    # Joined agents decode tasks without loading this library.
    from redis import Redis

PLACEHOLDER = "..."
PARTS = ("env", "kwargs")
"""The fields of a task whose entries can be shared."""
FOR_READERS = 8 * 1_048_576
"""About how many characters of shared values to add to tasks that are read together, and not started."""


def add_shared(redis: Redis, keys: Keys, hashes: Iterable[object], room: float = inf) -> None:
    """Replace the placeholders in these hashes of tasks, but not in the store. Call it within `redis_errors`.

    A hash keeps its field SHARED if its values are gone, or if the hashes before it have got `room` characters.
    """
    read: dict[tuple[str, str], Any] = {}
    for fields in hashes:
        if not (isinstance(fields, dict) and fields.get(SHARED) and room > 0):
            continue
        key, name = keys.shared_values(fields.get("workflow", "")), fields[SHARED]
        if (key, name) not in read:
            read[key, name] = redis.hmget(key, [f"{name}:{part}" for part in PARTS])
        if all(texts := read[key, name]):
            fields[SHARED], room = "", room - sum(map(len, texts))
            for part, text in zip(PARTS, texts, strict=True):
                if text != "{}":
                    # This joins two JSON objects without parsing megabytes. Of two equal names, the later one counts.
                    fields[part] = f"{fields.get(part, '')[:-1]},{text[1:]}"
