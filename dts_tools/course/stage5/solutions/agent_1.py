"""Takes its orders from Kafka, runs them, and reports. It lives as long as it renews its lease."""

import json
import os
import secrets
import signal
import subprocess
import time
from threading import Event, Thread
from typing import Any

from kafka import KafkaConsumer, KafkaProducer, TopicPartition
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
managers = KafkaProducer(bootstrap_servers=os.environ["DTS_KAFKA"])
started_attempts: set[tuple[str, int]] = set()
report_count = 0


def renew() -> None:
    """Renew the lease. In one transaction: a lease without an end would outlive this agent."""
    with redis.pipeline() as together:
        together.hset(lease, "boot", boot).pexpire(lease, 4000).sadd("agents:known", agent_id).execute()


def keep_alive() -> None:
    """Renew the lease twice a second, whatever else is going on."""
    while True:
        try:
            renew()
        except RedisError as error:
            print("no lease:", repr(error))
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
    """Run the tasks of an order, unless they have begun, or are no longer ours."""
    try:
        dispatch = json.loads(message)
    except (ValueError, RecursionError) as error:
        # Each boot reads the topic from its beginning, so this message would end all of them.
        print("unreadable:", repr(error))
        return
    if not isinstance(dispatch, dict) or dispatch.get("boot") != boot or dispatch["kind"] != "dispatch":
        return
    for task in dispatch["tasks"]:
        key, attempt = f"task:{task['taskId']}", task["attempt"]
        content, *ours = redis.hmget(key, "content", "status", "attempt", "agent", "boot")
        if (key, attempt) in started_attempts or ours != ["SCHEDULED", str(attempt), agent_id, boot]:
            continue
        started_attempts.add((key, attempt))
        print("starting a command")
        report(task, began=0)
        result = run(content, attempt)
        report(task, result=result, offset=0, log=result["output"])
        print("it ended with", result["exit_code"])


# Not sys.exit(): it raises an exception at any line, and kazoo ignores those at some.
stopping = Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())
zookeeper.start()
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
        except (KazooException, RedisError) as error:
            # An order that was not begun will come again.
            print("interrupted:", repr(error))
            time.sleep(0.2)
finally:
    # Ends the session: the entry goes at once.
    zookeeper.stop()
