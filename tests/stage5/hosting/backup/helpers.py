"""Runs the commands in this process, and reads whole stores."""

import json
from typing import Any

from click.testing import CliRunner
from redis import Redis

from common.store.keys import Keys
from common.store.leases import Leases
from common.store.tasks import TaskStore
from dts_tools.cli.root import root
from stage5_ops.hosting.backup.commands import resume
from tests.support.task_driver import TaskDriver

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
