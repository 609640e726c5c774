"""Checks that hashes, indexes, queues and histories in the store are consistent."""

import json
import re
from collections.abc import Callable
from typing import Any

from redis import Redis

from common.domain.status import BEFORE_START, IN_PROGRESS, Status
from common.store.keys import Keys
from dts_tools.doctor.history.records import StoredTask, TaskRecords, entries_of
from dts_tools.doctor.history.transitions import check_transitions

INSTANT = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z")
READ_ALL = """
local read = {
  string = function(key) return redis.call('GET', key) end,
  hash = function(key) return redis.call('HGETALL', key) end,
  list = function(key) return redis.call('LRANGE', key, 0, -1) end,
  set = function(key) return redis.call('SMEMBERS', key) end,
  zset = function(key) return redis.call('ZRANGE', key, 0, -1, 'WITHSCORES') end,
  stream = function(key) return redis.call('XRANGE', key, '-', '+') end,
}
local found = {}
for _, key in ipairs(redis.call('KEYS', '*')) do
  local kind = redis.call('TYPE', key).ok
  found[#found + 1] = {key, kind, redis.call('PTTL', key), read[kind](key)}
end
return found
"""
"""Returns the name, type, expiry time and value of each key. One call takes far less time than two for each key."""
AS_PYTHON: dict[str, Callable[[Any], Any]] = {
    "hash": lambda flat: dict(zip(flat[::2], flat[1::2], strict=True)),
    "set": set,
    "zset": lambda flat: list(zip(flat[::2], map(float, flat[1::2]), strict=True)),
}
Snapshot = dict[str, Any]


def assert_consistent(redis: Redis, keys: Keys) -> None:
    """Fail with all contradictions in the store. Nothing may write at the same time."""
    wrong = contradictions(redis, keys)
    assert not wrong, "\n".join(wrong)


def contradictions(redis: Redis, keys: Keys) -> list[str]:
    """Return each contradiction as a sentence."""
    return contradictions_in(snapshot(redis), keys)


def contradictions_in(stored: Snapshot, keys: Keys) -> list[str]:
    """Like `contradictions`, for data that was read before."""
    hashes = tasks_in(stored, keys)
    wrong = _indexes(stored, keys, hashes) + _queues(stored, keys, hashes) + _holdings(stored, keys, hashes)
    wrong += _cancelling(stored, keys, hashes) + _expiring(stored, keys, hashes)
    for task_id, fields in sorted(hashes.items()):
        texts, _ = stored.get(keys.history(task_id), ([], False))
        sentences = _history(task_id, texts, Status(fields["status"]), int(fields["attempt"]))
        wrong += [f"{task_id}: {sentence}" for sentence in sentences]
        if stored[keys.task(task_id)][1]:
            wrong.append(f"{task_id}: its hash would expire")
        if Status(fields["status"]).final != bool(fields.get("finishedAt")):
            wrong.append(f"{task_id}: {fields['status']}, finishedAt {fields.get('finishedAt', '')!r}")
    return wrong


def tasks_in(stored: Snapshot, keys: Keys) -> dict[str, dict[str, str]]:
    """Return the hash of each task."""
    names = (key.removeprefix(keys.task_prefix) for key in stored if key.startswith(keys.task_prefix))
    return {name: stored[keys.task(name)][0] for name in names if ":" not in name}


def history_in(stored: Snapshot, keys: Keys, task_id: str) -> list[dict[str, Any]]:
    """Return the task's history, oldest first."""
    entries, _ = stored.get(keys.history(task_id), ([], False))
    return [json.loads(entry) for entry in entries]


def members_in(stored: Snapshot, key: str) -> dict[str, float]:
    """Return the members of a sorted set, lowest score first."""
    members, _ = stored.get(key, ([], False))
    return {str(member): score for member, score in members}


def snapshot(redis: Redis) -> Snapshot:
    """Return all data in Redis for a comparison. Expiry times are reduced to whether there is one."""
    found: Any = redis.eval(READ_ALL, 0)
    return {
        name: (AS_PYTHON.get(kind, lambda value: value)(value), expiry >= 0)
        for name, kind, expiry, value in sorted(found)
    }


def difference(before: Snapshot, after: Snapshot) -> set[str]:
    """Return the keys with different values."""
    return {key for key in before.keys() | after.keys() if before.get(key) != after.get(key)}


def _indexes(stored: Snapshot, keys: Keys, hashes: dict[str, dict[str, str]]) -> list[str]:
    wrong = []
    if hashes.keys() != members_in(stored, keys.all_tasks).keys():
        wrong.append(f"{keys.all_tasks} is not the tasks that there are")
    for status in Status:
        members = members_in(stored, keys.index(status)).keys()
        expected = {task_id for task_id, fields in hashes.items() if fields["status"] == status}
        wrong += [f"{name}: not {status}, but in its index" for name in members - expected]
        wrong += [f"{name}: {status}, but not in its index" for name in expected - members]
    return wrong


def _queues(stored: Snapshot, keys: Keys, hashes: dict[str, dict[str, str]]) -> list[str]:
    wrong = []
    ready, delayed = members_in(stored, keys.pending).keys(), members_in(stored, keys.delayed).keys()
    waiting = {task_id for task_id, fields in hashes.items() if fields["status"] == Status.PENDING}
    lines = [
        line
        for key in (keys.agent_wait_queues, keys.limit_wait_queues, keys.rate_wait_queues)
        for line in members_in(stored, key)
    ]
    parked = {name for line in lines for name in members_in(stored, keys.parked(line))}
    wrong += [f"{name}: parked, but not PENDING" for name in parked - waiting]
    wrong += [f"{name}: PENDING, but in no queue" for name in waiting - ready - delayed - parked]
    wrong += [f"{name}: in both queues" for name in ready & delayed]
    wrong += [f"{name}: in a queue, but not PENDING" for name in (ready | delayed) - waiting]
    return wrong


def _holdings(stored: Snapshot, keys: Keys, hashes: dict[str, dict[str, str]]) -> list[str]:
    prefix, suffix = keys.in_flight_tasks("*").split("*")
    held = {
        (key.removeprefix(prefix).removesuffix(suffix), task_id)
        for key in stored
        if key.startswith(prefix) and key.endswith(suffix)
        for task_id in members_in(stored, key)
    }
    with_agents = {(fields["agent"], name) for name, fields in hashes.items() if fields["status"] in IN_PROGRESS}
    wrong = [f"{name}: with {agent}, but not in its list" for agent, name in with_agents - held]
    return wrong + [f"{name}: not with {agent}, but in its list" for agent, name in held - with_agents]


def _cancelling(stored: Snapshot, keys: Keys, hashes: dict[str, dict[str, str]]) -> list[str]:
    asked = {
        name
        for name, fields in hashes.items()
        if fields["status"] == Status.RUNNING and fields.get("cancelRequested") == "1"
    }
    noted = members_in(stored, keys.cancelling).keys()
    wrong = [f"{name}: to be cancelled, but not in {keys.cancelling}" for name in asked - noted]
    return wrong + [f"{name}: nobody asked to cancel it, but in {keys.cancelling}" for name in noted - asked]


def _expiring(stored: Snapshot, keys: Keys, hashes: dict[str, dict[str, str]]) -> list[str]:
    noted = members_in(stored, keys.expiring).keys()
    awaited = {
        name
        for name, fields in hashes.items()
        if fields["status"] in BEFORE_START and fields.get("expiresAt") and not fields.get("startedAt")
    }
    wrong = [f"{name}: is to have started by a time, but not in {keys.expiring}" for name in awaited - noted]
    return wrong + [f"{name}: there is no such task, but in {keys.expiring}" for name in noted - hashes.keys()]


def _history(task_id: str, texts: list[str], status: Status, attempt: int) -> list[str]:
    try:
        life = TaskRecords(task_id, StoredTask(status, attempt), entries_of(texts))
    except ValueError as error:
        return [str(error)]
    odd = [entry.more["at"] for entry in life.entries if not INSTANT.fullmatch(entry.more["at"])]
    return [violation.seen for violation in check_transitions(life)] + [f"{text!r} is no instant" for text in odd]
