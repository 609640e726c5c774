"""Also ends its command when it is cut off, before others may take it for dead."""

import json
import os
import signal
import subprocess
import time
from threading import Event

from kazoo.client import KazooClient, KazooState
from kazoo.exceptions import KazooException
from redis import Redis
from redis.exceptions import RedisError

agent_id = os.environ["DTS_AGENT"]
own_list, node = f"queue:agent:{agent_id}", f"/live-agents/{agent_id}"
# With "surrogateescape", bytes that are not UTF-8 raise no error, and `encode` can restore them for LREM.
redis = Redis.from_url(os.environ["DTS_REDIS_URL"], decode_responses=True, encoding_errors="surrogateescape")
zookeeper = KazooClient(os.environ["DTS_ZOOKEEPER"], timeout=float(os.environ["DTS_SESSION"]))
command: subprocess.Popen[str] | None = None

# Compares and writes in one step: KEYS is the task; ARGV is the attempt, then fields and their values.
store_end = redis.register_script("""
if redis.call('HGET', KEYS[1], 'attempt') ~= ARGV[1] then return 0 end
return redis.call('HSET', KEYS[1], unpack(ARGV, 2))
""")


def registered() -> bool:
    """Register, unless that is done. The entry of an earlier life has to go first: it would disappear while we work."""
    existing_node = zookeeper.exists(node)
    if existing_node:
        session = zookeeper.client_id  # None without a connection
        return bool(session and existing_node.owner_session_id == session[0])
    zookeeper.create(node, ephemeral=True, makepath=True)
    return True


class Lost(Exception):
    """The command was ended because this agent was cut off."""


def run(content: str, attempt: int) -> dict[str, str | int]:
    """Run a command. Return the fields that say how it ended. Raises Lost."""
    global command
    try:
        command = subprocess.Popen(
            ["sh", "-c", content],
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            errors="replace",
            start_new_session=True,
            env={**os.environ, "TASK_ATTEMPT": str(attempt)},
        )
    except (OSError, ValueError) as error:
        # A command can't be started if it contains a NUL, or is too long.
        return {"status": "FAILED", "exitCode": 126, "result": str(error)}
    output, _ = command.communicate()
    if not zookeeper.connected:
        raise Lost
    return {"status": "FAILED" if command.returncode else "SUCCESS", "exitCode": command.returncode, "result": output}


def heard(state: str) -> None:
    """End the command as soon as ZooKeeper does not answer. Nobody can tell us that others have taken over."""
    if state != KazooState.CONNECTED and command and command.poll() is None:
        os.killpg(command.pid, signal.SIGKILL)


def read(message: str) -> dict[str, str] | None:
    """Return the task of a message. An invalid message becomes a dead letter, as in step 1.3."""
    try:
        task = json.loads(message)
        # Raises an error unless all three are valid text.
        "".join([message, task["taskId"], task["content"]]).encode()
    except (ValueError, TypeError, KeyError, RecursionError) as error:
        redis.lpush("queue:tasks:dead", json.dumps({"reason": repr(error), "body": message}))
        return None
    return task


def handle(message: str) -> None:
    """Run one task, unless it has ended."""
    if not (task := read(message)):
        return
    key = f"task:{task['taskId']}"
    if redis.hget(key, "status") in {"SUCCESS", "FAILED"}:
        return
    attempt = redis.hincrby(key, "attempt", 1)
    redis.hset(key, mapping={"status": "RUNNING", "agent": agent_id})
    end = run(task["content"], attempt)
    store_end([key], [attempt, *(part for field in end.items() for part in field)])


# Not sys.exit(): it raises an exception at any line, and kazoo ignores those at some.
stopping = Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())
zookeeper.add_listener(heard)
zookeeper.start()
try:
    while not stopping.is_set():
        try:
            message = redis.lindex(own_list, -1) if registered() else None
            if message is None:
                time.sleep(0.05)
            else:
                handle(message)
                # Not RPOP: a scheduler may have taken this message back, and the oldest one is another task then.
                redis.lrem(own_list, -1, message.encode(errors="surrogateescape"))
        except (KazooException, RedisError, Lost) as error:
            print("cut off:", repr(error))
            time.sleep(0.2)
finally:
    # Ends the session: the entry goes at once.
    zookeeper.stop()
