"""Runs the commands in this process, and reads whole stores."""

import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from click.testing import CliRunner
from redis import Redis

from common.domain.result import success
from common.domain.status import Status
from common.features.audit.entry import AuditEntry
from common.store.keys import Keys
from common.store.leases import Leases
from common.store.tasks import TaskStore
from dts_tools.cli.root import root
from stage5_ops.hosting.backup.commands import resume
from stage5_ops.hosting.backup.store.records import ITEMS, PART
from tests.support.task_driver import TaskDriver

OF_THE_RESTORE = {"restore:hold", "scheduler:epoch", "store:format", "features:used", "audit"}
HOSTED = [word for name in ("SYNC", "PSYNC", "REPLCONF", "BGSAVE") for word in ("--rename-command", name, "")]
_READ = {
    "string": ("GET",),
    "list": ("LRANGE", 0, -1),
    "set": ("SMEMBERS",),
    "hash": ("HGETALL",),
    "zset": ("ZRANGE", 0, -1, "WITHSCORES"),
    "stream": ("XRANGE", "-", "+"),
}


def dts(*words: object, code: int = 0, namespace: str = "") -> str:
    """Run a command that must end with `code`. Returns its output and errors."""
    command, args = (resume, words[1:]) if words[0] == "resume" else (root, words)
    result = CliRunner().invoke(command, list(map(str, args)), env={"DTS_NAMESPACE": namespace}, prog_name="dts")
    assert result.exit_code == code, (result.output, result.exception)
    return result.output


def dts_json(*words: object, namespace: str = "") -> Any:
    return json.loads(dts(*words, "--json", namespace=namespace))


def driver_on(redis: Redis, namespace: str = "") -> TaskDriver:
    keys = Keys(namespace)
    return TaskDriver(TaskStore(redis, keys), Leases(redis, keys))


def contents(redis: Any) -> dict[str, Any]:
    """Return the value and the expiry time of each key."""
    found = {}
    for key in redis.scan_iter(count=1000):
        if (kind := redis.type(key)) == "none":
            # It has expired since the scan.
            continue
        command, *args = _READ[kind]
        value = redis.xrange(key) if command == "XRANGE" else redis.execute_command(command, key, *args)
        found[key] = (set(value) if command == "SMEMBERS" else value, redis.pexpiretime(key))
    return found


def fill(redis: Redis) -> None:
    """Store keys of all types, large ones, all bytes, and an expiry time."""
    driver, many = driver_on(redis), range(2 * ITEMS + 1)
    for status in reversed(Status):
        driver.reach(status, request_id=f"request-{status}")
    driver.report(driver.running(task_id="binary"), success("", 0))
    redis.set("task:binary:log:1", (bytes(range(256)) + "中文😀".encode()) * (PART // 100))
    redis.set("task:binary:log:2", b"x" * PART)
    redis.set("task:binary:log:3", b"")
    redis.rpush("queue:tasks:dead", *many, b"\xff\x00")
    redis.sadd("agents:drained", *many)
    redis.zadd("schedules:next", {"paused": float("inf")} | {str(one): one / 7 for one in many})
    redis.hset("notification:n", mapping={str(one): b"\xfe" for one in many})
    redis.pexpireat("notification:n", 4_000_000_000_123)
    driver.store.audit([AuditEntry("task.submit", [str(one)], "cli/alice") for one in many])


def assert_same_data(old: Redis, new: Redis) -> None:
    before, after = contents(old), contents(new)
    assert before.keys() - after.keys() == {"agent:agent-1", "bell:pending"}
    for key in after.keys() - OF_THE_RESTORE:
        assert after[key] == before[key], key
    assert after["audit"][0][:-1] == before["audit"][0]


@contextmanager
def working(redis: Redis) -> Iterator[TaskStore]:
    """Take one task after another through its life, until the block ends."""
    driver, done = driver_on(redis), threading.Event()
    driver.reach(Status.SUCCESS)

    def work() -> None:
        while not done.is_set():
            driver.reach(Status.SUCCESS)

    worker = threading.Thread(target=work)
    worker.start()
    try:
        yield driver.store
    finally:
        done.set()
        worker.join()
