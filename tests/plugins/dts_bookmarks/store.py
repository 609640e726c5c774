"""Bookmarks in Redis."""

from typing import Any

from common.domain.status import Answer
from common.redis_client.connect import redis_errors
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from dts_bookmarks.keys import bookmark_key


def read_bookmark(store: TaskStore, bookmark_id: str) -> dict[str, str]:
    """Return the fields of a bookmark; none if it does not exist."""
    with redis_errors():
        found: dict[Any, Any] = store.redis.hgetall(bookmark_key(store.keys, bookmark_id))
    return found


def write_bookmark(store: TaskStore, bookmark_id: str, url: str, by: str) -> Answer:
    """Create or replace a bookmark."""
    scripts = Scripts(store.redis, store.keys, f"{__package__}.scripts")
    return Answer(scripts.call("put_bookmark", by, [bookmark_key(store.keys, bookmark_id)], [url]))
