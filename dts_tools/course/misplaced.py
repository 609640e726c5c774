"""Finds data that a student's program has written under a wrong key or path."""

import re
from collections.abc import Callable, Iterator, Mapping
from difflib import get_close_matches

from kazoo.client import KazooClient
from kazoo.exceptions import NoNodeError
from redis import Redis

from dts_tools.course.expectations import Cause, format_fields

SIMILAR = 0.6
"""How similar two keys are at least if one was meant to be the other, from 0 to 1."""
COURSE_KEY = re.compile(r"queue:tasks(:dead)?|(queue:)?agent:agent-\d+|agents:known")
"""The keys that the steps ask for, apart from the hashes of tasks."""


def misplaced_hash(
    redis: Redis, key: str, wanted: Mapping[str, str], is_candidate: Callable[[str], bool]
) -> Cause | None:
    """Find another hash that has the first of the wanted values. Only keys that pass `is_candidate` count."""
    if cause := _wrong_type(redis, key, "hash"):
        return cause
    field, value = next(iter(wanted.items()))
    for other in sorted(redis.scan_iter(_type="hash")):
        if other != key and is_candidate(other) and redis.hget(other, field) == value:
            stored = {str(name): str(text) for name, text in redis.hgetall(other).items()}
            return Cause("misplaced", {"found": other, "wanted": key}, seen=f"{other}: {format_fields(stored)}")
    return None


def misplaced_key(redis: Redis, key: str, kind: str) -> Cause | None:
    """Find a key with a similar name, if `key` is missing. `kind` is its type in Redis, like "list"."""
    if redis.exists(key):
        return _wrong_type(redis, key, kind)
    others = [other for other in redis.scan_iter(_type=kind) if not COURSE_KEY.fullmatch(other)]
    for other in get_close_matches(key, others, cutoff=SIMILAR):
        return Cause("misplaced", {"found": other, "wanted": key}, seen=other)
    return None


def misplaced_node(zookeeper: KazooClient | None, path: str) -> Cause | None:
    """Find a node whose path contains the name of the wanted node, if that is missing."""
    if zookeeper is None or zookeeper.exists(path):
        return None
    name = path.rpartition("/")[2]
    for other in _paths_below(zookeeper, ""):
        if name in other:
            return Cause("misplaced", {"found": other, "wanted": path}, seen=other)
    return None


def _wrong_type(redis: Redis, key: str, kind: str) -> Cause | None:
    found = str(redis.type(key))
    if found in ("none", kind):
        return None
    return Cause("wrong_type", {"key": key, "found": found, "wanted": kind}, seen=f"{key}: {found}")


def _paths_below(zookeeper: KazooClient, parent: str) -> Iterator[str]:
    try:
        children = zookeeper.get_children(parent or "/")
    except NoNodeError:
        return
    for child in sorted(children):
        yield f"{parent}/{child}"
        yield from _paths_below(zookeeper, f"{parent}/{child}")
