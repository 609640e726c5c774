"""An agent that receives its tasks from Kafka. It runs only what was meant for this life of it."""

import json
import os
import secrets
import signal
import subprocess
import time
from threading import Event

from kafka import KafkaConsumer, TopicPartition
from kazoo.client import KazooClient
from kazoo.exceptions import KazooException
from redis import Redis

agent_id, boot = os.environ["DTS_AGENT"], secrets.token_hex(4)
node = f"/live-agents/{agent_id}"
redis = Redis.from_url(os.environ["DTS_REDIS_URL"], decode_responses=True, encoding_errors="replace")
zookeeper = KazooClient(os.environ["DTS_ZOOKEEPER"], timeout=float(os.environ["DTS_SESSION"]))
# From the beginning of the topic: whatever is sent while this agent registers is in there.
consumer = KafkaConsumer(bootstrap_servers=os.environ["DTS_KAFKA"], auto_offset_reset="earliest")
consumer.assign([TopicPartition(f"task-dispatch-topic.{agent_id}", 0)])


def registered() -> bool:
    """Register, unless that is done. The entry of an earlier life has to go first: it would disappear while we work."""
    existing_node = zookeeper.exists(node)
    if existing_node:
        session = zookeeper.client_id  # None without a connection
        return bool(session and existing_node.owner_session_id == session[0])
    zookeeper.create(node, json.dumps({"boot": boot}).encode(), ephemeral=True, makepath=True)
    return True


def run(content: str, attempt: int) -> dict[str, str | int]:
    """Run a command. Return the fields that say how it ended."""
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
        "exitCode": done.returncode,
        "result": done.stdout,
    }


def handle(message: bytes) -> None:
    """Run the tasks of an order. Each is in its hash already; the order only names it."""
    try:
        dispatch = json.loads(message)
    except (ValueError, RecursionError) as error:
        # Each boot reads the topic from its beginning, so this message would end all of them.
        print("unreadable:", repr(error))
        return
    if not isinstance(dispatch, dict) or dispatch.get("boot") != boot:
        return
    for task in dispatch["tasks"]:
        key = f"task:{task['taskId']}"
        redis.hset(key, "status", "RUNNING")
        redis.hset(key, mapping=run(redis.hget(key, "content"), task["attempt"]))


# Not sys.exit(): it raises an exception at any line, and kazoo ignores those at some.
stopping = Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())
zookeeper.start()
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
