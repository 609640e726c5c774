"""The task-manager of stage 3, which now also answers RPC calls, and puts its address into ZooKeeper.

python -m stage4_api.tiny.manager
"""

import hmac
import json
import os
import socket
import threading

import rpyc
from kafka import KafkaAdminClient, KafkaConsumer
from kazoo.client import KazooClient
from redis import Redis

TOPICS = ["task-status-update-topic", "agent-heartbeat-topic"]
# A new group begins with the oldest message. A member that is silent for 4 seconds is replaced.
GROUP = {"auto_offset_reset": "earliest", "session_timeout_ms": 4000, "heartbeat_interval_ms": 1000}


class TaskService(rpyc.Service):  # type: ignore[misc]
    """Other processes can call the methods that begin with `exposed_`."""

    def __init__(self, redis: Redis) -> None:
        self.redis = redis

    def exposed_submit(self, content: str) -> str:
        task_id = f"task-{self.redis.incr('last-task-number')}"
        self.redis.hset(f"task:{task_id}", mapping={"content": content, "status": "PENDING"})
        self.redis.lpush("queue:tasks", json.dumps({"taskId": task_id, "content": content}))
        print(task_id, "was submitted by RPC")
        return task_id

    def exposed_get(self, task_id: str) -> str:
        return json.dumps(self.redis.hgetall(f"task:{task_id}"))  # rpyc would pass a dict by reference.


def check_secret(caller: socket.socket) -> tuple[socket.socket, None]:
    """Refuse a caller that does not begin with the secret: whoever may submit tasks can run any command."""
    secret = os.environ["DTS_RPC_SECRET"].encode()
    if not secret or not hmac.compare_digest(caller.recv(len(secret), socket.MSG_WAITALL), secret):
        raise rpyc.utils.authenticators.AuthenticationError
    return caller, None


def serve(redis: Redis) -> None:
    """Answer calls on a free port, in the background. Callers find the port in an ephemeral node."""
    server = rpyc.ThreadedServer(TaskService(redis), hostname="127.0.0.1", authenticator=check_secret)
    threading.Thread(target=server.start, daemon=True).start()
    zookeeper = KazooClient(os.environ["DTS_ZOOKEEPER"], timeout=4)
    zookeeper.start()
    address = f"127.0.0.1:{server.port}".encode()
    zookeeper.create("/dts/task-manager/providers/manager-", address, ephemeral=True, sequence=True, makepath=True)


def store(redis: Redis, report: dict[str, str]) -> None:
    """Write a heartbeat to the hash of its agent, or an update to the hash of its task."""
    if "load" in report:
        redis.hset(f"agent:{report['agent']}", "load", report["load"])
        return
    redis.hset(f"task:{report['taskId']}", mapping={k: report.get(k, "") for k in ("status", "exitCode", "result")})
    print(report["taskId"], "is stored as", report["status"])


def main() -> None:
    """Store reports and answer calls until Ctrl-C."""
    redis = Redis.from_url(os.environ["DTS_REDIS_URL"], decode_responses=True, socket_timeout=60)
    kafka = os.environ["DTS_KAFKA"]
    KafkaAdminClient(bootstrap_servers=kafka).create_topics(TOPICS, raise_errors=False)
    consumer = KafkaConsumer(*TOPICS, bootstrap_servers=kafka, group_id="managers", enable_auto_commit=False, **GROUP)
    serve(redis)
    print("waiting for reports and calls")
    for message in consumer:
        store(redis, json.loads(message.value))
        consumer.commit()  # Kafka remembers how far the group has read, also while no task-manager runs.


if __name__ == "__main__":
    main()
