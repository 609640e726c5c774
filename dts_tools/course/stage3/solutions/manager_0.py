"""A manager that believes every message."""

import json
import os

from kafka import KafkaConsumer
from redis import Redis

redis = Redis.from_url(os.environ["DTS_REDIS_URL"])
consumer = KafkaConsumer(
    "task-status-update-topic",
    bootstrap_servers=os.environ["DTS_KAFKA"],
    group_id="managers",
    auto_offset_reset="earliest",
    enable_auto_commit=False,
)


def handle(message: bytes) -> None:
    """Store all updates of a message. Raises ValueError, TypeError or KeyError where it makes no sense."""
    for update in json.loads(message)["updates"]:
        of, fields = update["of"], {"status": "RUNNING"}
        if "result" in update:
            result = update["result"]
            fields = {"status": result["status"], "exitCode": result["exit_code"], "result": result["output"]}
        redis.hset(f"task:{of['task_id']}", mapping=fields)


for record in consumer:
    # Taken: nobody else should get it.
    consumer.commit()
    try:
        handle(record.value)
    except (ValueError, TypeError, KeyError) as error:
        print("unreadable:", repr(error))
