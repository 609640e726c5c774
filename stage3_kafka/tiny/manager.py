"""A task-manager reads what the agents send to Kafka, and writes it to Redis.

python -m stage3_kafka.tiny.manager
"""

import json
import os

from kafka import KafkaAdminClient, KafkaConsumer
from redis import Redis

TOPICS = ["task-status-update-topic", "agent-heartbeat-topic"]
# A new group begins with the oldest message. A member that is silent for 4 seconds is replaced.
GROUP = {"auto_offset_reset": "earliest", "session_timeout_ms": 4000, "heartbeat_interval_ms": 1000}


def store(redis: Redis, report: dict[str, str]) -> None:
    """Write a heartbeat to the hash of its agent, or an update to the hash of its task."""
    if "load" in report:
        redis.hset(f"agent:{report['agent']}", "load", report["load"])
        return
    redis.hset(f"task:{report['taskId']}", mapping={k: report.get(k, "") for k in ("status", "exitCode", "result")})
    print(report["taskId"], "is stored as", report["status"])


def main() -> None:
    """Store reports until Ctrl-C."""
    redis = Redis.from_url(os.environ["DTS_REDIS_URL"], decode_responses=True, socket_timeout=60)
    kafka = os.environ["DTS_KAFKA"]
    KafkaAdminClient(bootstrap_servers=kafka).create_topics(TOPICS, raise_errors=False)
    consumer = KafkaConsumer(*TOPICS, bootstrap_servers=kafka, group_id="managers", enable_auto_commit=False, **GROUP)
    print("waiting for reports")
    for message in consumer:
        store(redis, json.loads(message.value))
        consumer.commit()  # Kafka remembers how far the group has read, also while no task-manager runs.


if __name__ == "__main__":
    main()
