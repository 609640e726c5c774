"""Works among the agents of dts: has a lease, sends heartbeats, and runs each attempt once."""

import json
import os
import secrets
import signal
import subprocess
import time
from itertools import count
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
# From the beginning of the topic: whatever is sent while this agent registers is in there.
consumer = KafkaConsumer(bootstrap_servers=os.environ["DTS_KAFKA"], auto_offset_reset="earliest")
consumer.assign([TopicPartition(f"task-dispatch-topic.{agent_id}", 0)])
producer = KafkaProducer(bootstrap_servers=os.environ["DTS_KAFKA"])
started_attempts: set[tuple[str, int]] = set()
running_tasks: list[dict[str, Any]] = []
"""What runs now."""
report_count = 0


def send(topic: str, **message: Any) -> None:
    """Send a message. Those with the same key stay in order."""
    value = json.dumps({"schema": 1, "agent": agent_id, "boot": boot, **message})
    producer.send(topic, value.encode(), agent_id.encode()).get(10)


def renew() -> None:
    """Renew the lease. In one transaction: a lease without an end would outlive this agent."""
    with redis.pipeline() as together:
        together.hset(lease, "boot", boot).pexpire(lease, 5000).sadd("agents:known", agent_id).execute()


def beat() -> None:
    """Say each second that this agent lives, and what it runs."""
    for number in count(1):
        # In this order: what is no longer held has been reported by then.
        running, told = list(running_tasks), report_count
        load = {"cpu": 0, "own": 0, "memory": 0, "idle": 0, "draining": False}
        state = {"running": len(running), "free": 1 - len(running), "waiting": [], "held": running}
        try:
            renew()
            send("agent-heartbeat-topic", number=number, told=told, **load, **state)
        except (RedisError, KafkaError) as error:
            print("no heartbeat:", repr(error))
        time.sleep(1)


def registered() -> bool:
    """Register, unless that is done. The entry of an earlier life has to go first: it would disappear while we work."""
    existing_node = zookeeper.exists(node)
    if existing_node:
        session = zookeeper.client_id  # None without a connection
        return bool(session and existing_node.owner_session_id == session[0])
    zookeeper.create(node, json.dumps({"boot": boot, "slots": 1}).encode(), ephemeral=True, makepath=True)
    return True


def report(task: dict[str, Any], **what: Any) -> None:
    """Say what happened to a task."""
    global report_count
    of = {"task_id": task["taskId"], "attempt": task["attempt"], "agent": agent_id, "boot": boot}
    send("task-status-update-topic", number=report_count + 1, updates=[{"of": of, **what}])
    report_count += 1


def run(content: str, attempt: int) -> dict[str, Any]:
    """Run a command. Return how it ended."""
    environment = {**os.environ, "TASK_ATTEMPT": str(attempt)}
    try:
        done = subprocess.run(
            ["sh", "-c", content],
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            errors="replace",
            env=environment,
            check=False,
        )
    except (OSError, ValueError) as error:
        # A command can't be started if it contains a NUL, or is too long.
        done = subprocess.CompletedProcess([], 126, str(error))
    return {
        "status": "FAILED" if done.returncode else "SUCCESS",
        "reason": "EXIT_CODE" if done.returncode else None,
        "exit_code": done.returncode,
        "error": "",
        # A message in Kafka has at most 1 MB.
        "output": done.stdout[-30_000:],
        "output_bytes": len(done.stdout.encode()),
    }


def handle(message: bytes) -> None:
    """Run the tasks of an order, unless they have begun. Each is in its hash already; the order only names it."""
    try:
        dispatch = json.loads(message)
    except (ValueError, RecursionError) as error:
        # Each boot reads the topic from its beginning, so this message would end all of them.
        print("unreadable:", repr(error))
        return
    if not isinstance(dispatch, dict) or dispatch.get("boot") != boot or dispatch["kind"] != "dispatch":
        return
    for task in dispatch["tasks"]:
        attempt = (task["taskId"], task["attempt"])
        if attempt in started_attempts:
            continue
        started_attempts.add(attempt)
        running_tasks.append(task)
        report(task, began=0)
        result = run(redis.hget(f"task:{task['taskId']}", "content"), task["attempt"])
        report(task, result=result, offset=0, log=result["output"])
        running_tasks.remove(task)


# Not sys.exit(): it raises an exception at any line, and kazoo ignores those at some.
stopping = Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())
zookeeper.start()
renew()
Thread(target=beat, daemon=True).start()
try:
    while not stopping.is_set():
        try:
            ready = registered()
        except KazooException:
            ready = False
        if not ready:
            time.sleep(0.05)
            continue
        for records in consumer.poll(timeout_ms=200).values():
            for record in records:
                handle(record.value)
finally:
    # Ends the session: the entry goes at once.
    zookeeper.stop()
