"""Your manager. `dts learn` starts and checks it."""

import json
import os

from kafka import KafkaConsumer
from redis import Redis

redis = Redis.from_url(os.environ["DTS_REDIS_URL"], decode_responses=True)
# Kafka shares the partitions of a topic between the consumers of a group. A new group begins at the earliest message.
consumer = KafkaConsumer(
    "task-status-update-topic",
    bootstrap_servers=os.environ["DTS_KAFKA"],
    group_id="managers",
    auto_offset_reset="earliest",
)

for record in consumer:
    for update in json.loads(record.value)["updates"]:
        key = f"task:{update['of']['task_id']}"
        # Store the update in this hash here.
        print(key, "is", redis.hget(key, "status"), "and its agent reports", update)
