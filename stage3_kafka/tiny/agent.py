"""The agent of stage 2 on Kafka: it reads its own topic, and sends updates and heartbeats instead of writing to Redis.

python -m stage3_kafka.tiny.agent agent-1
"""

import json
import os
import subprocess
import sys
import threading
import time

from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer
from kazoo.client import KazooClient
from redis import Redis

UPDATES, HEARTBEATS = "task-status-update-topic", "agent-heartbeat-topic"
# A new group begins with the oldest message. A member that is silent for 4 seconds is replaced.
GROUP = {"auto_offset_reset": "earliest", "session_timeout_ms": 4000, "heartbeat_interval_ms": 1000}


def register(name: str) -> None:
    """Create an ephemeral node. ZooKeeper deletes it when this process has been silent for 4 seconds."""
    zookeeper = KazooClient(os.environ["DTS_ZOOKEEPER"], timeout=4)
    zookeeper.start()  # A thread of kazoo keeps the session alive from now on.
    while zookeeper.exists(f"/live-agents/{name}"):
        print("my name is taken; waiting until that session ends")
        time.sleep(2)
    zookeeper.create(f"/live-agents/{name}", ephemeral=True, makepath=True)


def send(producer: KafkaProducer, topic: str, **message: object) -> None:
    """Append a message to a topic, and wait until Kafka has it. Nobody has to be reading."""
    key = str(message.get("taskId")).encode()  # Kafka keeps the order only among messages with the same key.
    producer.send(topic, json.dumps(message).encode(), key).get()


def beat(producer: KafkaProducer, name: str) -> None:
    """Send the load of this machine every two seconds."""
    while True:
        send(producer, HEARTBEATS, agent=name, load=round(os.getloadavg()[0], 2))
        time.sleep(2)


def work(redis: Redis, producer: KafkaProducer, task_id: str) -> None:
    """Run a task."""
    content = str(redis.hgetall(f"task:{task_id}")["content"])
    send(producer, UPDATES, taskId=task_id, status="RUNNING")
    print(task_id, "started:", content)
    try:
        done = subprocess.run(["sh", "-c", content], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    except (ValueError, OSError) as error:  # The command can't start: it has a NUL byte, or is too long.
        done = subprocess.CompletedProcess(content, returncode=126, stdout=str(error).encode())
    status = "SUCCESS" if done.returncode == 0 else "FAILED"
    result = done.stdout[-100_000:].decode(errors="replace")  # Kafka refuses a message of more than 1 MB.
    send(producer, UPDATES, taskId=task_id, status=status, exitCode=done.returncode, result=result)
    print(task_id, "ended:", status)


def main(name: str) -> None:
    """Work until Ctrl-C."""
    redis = Redis.from_url(os.environ["DTS_REDIS_URL"], decode_responses=True)
    kafka, topic = os.environ["DTS_KAFKA"], f"task-dispatch-topic.{name}"
    KafkaAdminClient(bootstrap_servers=kafka).create_topics([topic, UPDATES, HEARTBEATS], raise_errors=False)
    producer = KafkaProducer(bootstrap_servers=kafka)
    consumer = KafkaConsumer(topic, bootstrap_servers=kafka, group_id=name, enable_auto_commit=False, **GROUP)
    register(name)
    threading.Thread(target=beat, args=(producer, name), daemon=True).start()
    print("waiting for tasks")
    for message in consumer:
        work(redis, producer, json.loads(message.value)["taskId"])
        consumer.commit()  # Reading removes nothing. After a restart, the agent continues behind its last commit.


if __name__ == "__main__":
    main(sys.argv[1])
