"""Also sees to it that no command outlives its agent, nor the time for which others wait for it."""

import contextlib
import json
import math
import os
import secrets
import signal
import subprocess
import sys
import time
from threading import Event, Thread
from typing import Any

from kafka import KafkaConsumer, KafkaProducer, TopicPartition
from kafka.errors import KafkaError
from kazoo.client import KazooClient
from kazoo.exceptions import KazooException
from redis import Redis
from redis.exceptions import RedisError

agent_id, boot = os.environ["DTS_AGENT"], secrets.token_hex(4)
node, lease = f"/live-agents/{agent_id}", f"agent:{agent_id}"
redis = Redis.from_url(os.environ["DTS_REDIS_URL"], decode_responses=True, encoding_errors="replace")
zookeeper = KazooClient(os.environ["DTS_ZOOKEEPER"], timeout=float(os.environ["DTS_SESSION"]))
# This agent may start while Kafka is away. Wait for it for two minutes instead of ending.
kafka = {"bootstrap_servers": os.environ["DTS_KAFKA"], "bootstrap_timeout_ms": 120_000}
# From the beginning of the topic: whatever is sent while this agent registers is in there.
consumer = KafkaConsumer(auto_offset_reset="earliest", **kafka)
consumer.assign([TopicPartition(f"task-dispatch-topic.{agent_id}", 0)])
managers = KafkaProducer(**kafka)
started_attempts: set[tuple[str, int]] = set()
report_count = 0
command: subprocess.Popen[str] | None = None
safe_until = math.inf
"""After this, others may soon take over what this agent has."""
known = ""
"""What was logged of the own state last."""


# Nobody writes into this pipe. It closes when the agent dies, however that happens.
death, _life = os.pipe()
# Runs a command, and kills all of its group when that pipe closes.
GUARD = """
exec 3<&0
(read _ <&3; kill -9 -$$) &
sh -c "$1" 3<&- </dev/null
code=$?
kill $!
exit $code
"""


def log(event: str, **more: Any) -> None:
    """Print one line of JSON."""
    print(json.dumps({"time": round(time.time(), 3), "event": event, **more}))


def change(state: str) -> None:
    """Log how this program is doing, if that has changed."""
    global known
    if state != known:
        log(state)
    known = state


def renew() -> None:
    """Renew the lease. In one transaction: a lease without an end would outlive this agent."""
    with redis.pipeline() as together:
        together.hset(lease, "boot", boot).pexpire(lease, 4000).sadd("agents:known", agent_id).execute()


def begin_anew() -> None:
    """Others may have our tasks by now. End the command, and start this program again: that is a new boot."""
    log("starting again")
    if command:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(command.pid, signal.SIGKILL)
    os.execv(sys.executable, [sys.executable, *sys.argv])


def keep_alive() -> None:
    """Renew the lease twice a second, whatever else is going on."""
    global safe_until
    while True:
        asked = time.monotonic()
        try:
            renew()
            if time.monotonic() > safe_until:
                begin_anew()
            # The lease ends 2 s later, counted from when Redis got it.
            safe_until = asked + 2
            change("connected")
        except RedisError:
            change("Redis is away")
        time.sleep(0.5)


def registered() -> bool:
    """Register, unless that is done. The entry of an earlier life has to go first: it would disappear while we work."""
    existing_node = zookeeper.exists(node)
    if existing_node:
        session = zookeeper.client_id  # None without a connection
        return bool(session and existing_node.owner_session_id == session[0])
    zookeeper.create(node, json.dumps({"boot": boot, "slots": 1}).encode(), ephemeral=True, makepath=True)
    return True


def report(task: dict[str, Any], **what: Any) -> None:
    """Say what happened to a task. Messages with the same key stay in order."""
    global report_count
    report_count += 1
    of = {"task_id": task["taskId"], "attempt": task["attempt"], "agent": agent_id, "boot": boot}
    message = {"schema": 1, "agent": agent_id, "boot": boot, "number": report_count, "updates": [{"of": of, **what}]}
    managers.send("task-status-update-topic", json.dumps(message).encode(), agent_id.encode()).get()


def run(content: str, attempt: int) -> dict[str, Any]:
    """Run a command. Return how it ended."""
    global command
    try:
        command = subprocess.Popen(
            ["sh", "-c", GUARD, "guard", content],
            stdin=death,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            errors="replace",
            start_new_session=True,
            env={**os.environ, "TASK_ATTEMPT": str(attempt)},
        )
    except (OSError, ValueError) as error:
        # A command can't be started if it contains a NUL, or is too long.
        return ended(126, str(error))
    output = None
    while output is None:
        if time.monotonic() > safe_until:
            begin_anew()
        with contextlib.suppress(subprocess.TimeoutExpired):
            output, _ = command.communicate(timeout=0.1)
    code, command = command.returncode, None
    return ended(code, output)


def ended(code: int, output: str) -> dict[str, Any]:
    """Return the result of a command with this exit code and output."""
    return {
        "status": "FAILED" if code else "SUCCESS",
        "reason": "EXIT_CODE" if code else None,
        "exit_code": code,
        "error": "",
        # A message in Kafka has at most 1 MB.
        "output": output[-30_000:],
        "output_bytes": len(output.encode()),
    }


def handle(message: bytes) -> None:
    """Run the tasks of an order, unless they have begun, or are no longer ours."""
    try:
        dispatch = json.loads(message)
    except (ValueError, RecursionError) as error:
        # Each boot reads the topic from its beginning, so this message would end all of them.
        log("unreadable", error=repr(error))
        return
    if not isinstance(dispatch, dict) or dispatch.get("boot") != boot or dispatch["kind"] != "dispatch":
        return
    for task in dispatch["tasks"]:
        key, attempt = f"task:{task['taskId']}", task["attempt"]
        content, *ours = redis.hmget(key, "content", "status", "attempt", "agent", "boot")
        if (key, attempt) in started_attempts or ours != ["SCHEDULED", str(attempt), agent_id, boot]:
            continue
        started_attempts.add((key, attempt))
        log("began", **task)
        report(task, began=0)
        result = run(content, attempt)
        report(task, result=result, offset=0, log=result["output"])
        log("ended", **task, exitCode=result["exit_code"])


# Not sys.exit(): it raises an exception at any line, and kazoo ignores those at some.
stopping = Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())
zookeeper.start(timeout=120)
Thread(target=keep_alive, daemon=True).start()
try:
    while not stopping.is_set():
        try:
            if registered():
                for records in consumer.poll(timeout_ms=200).values():
                    for record in records:
                        handle(record.value)
            else:
                time.sleep(0.05)
        except KazooException, RedisError, KafkaError:
            # An order that was not begun will come again.
            time.sleep(0.2)
finally:
    # Ends the session: the entry goes at once.
    zookeeper.stop()
