"""Also settles a message only when it is stored. If a manager dies, another one receives its messages again."""

import json
import os

from kafka import KafkaConsumer
from kafka.errors import KafkaError
from redis import Redis

redis = Redis.from_url(os.environ["DTS_REDIS_URL"])
consumer = KafkaConsumer(
    "task-status-update-topic",
    bootstrap_servers=os.environ["DTS_KAFKA"],
    group_id="managers",
    auto_offset_reset="earliest",
    enable_auto_commit=False,
    session_timeout_ms=int(float(os.environ["DTS_SESSION"]) * 1000),
    heartbeat_interval_ms=300,
)

# Compares and writes in one step: KEYS is the task; ARGV is the attempt, agent and boot that report, then fields and
# their values.
store = redis.register_script("""
local task = redis.call('HMGET', KEYS[1], 'attempt', 'agent', 'boot', 'status')
if task[1] ~= ARGV[1] or task[2] ~= ARGV[2] or task[3] ~= ARGV[3] then return 0 end
if task[4] == 'SUCCESS' or task[4] == 'FAILED' then return 0 end
return redis.call('HSET', KEYS[1], unpack(ARGV, 4))
""")


def handle(message: bytes) -> None:
    """Store all updates of a message. Raises ValueError, TypeError or KeyError where it makes no sense."""
    for update in json.loads(message)["updates"]:
        of, fields = update["of"], {"status": "RUNNING"}
        if "result" in update:
            result = update["result"]
            fields = {"status": result["status"], "exitCode": result["exit_code"], "result": result["output"]}
        values = [part for field in fields.items() for part in field]
        store([f"task:{of['task_id']}"], [of["attempt"], of["agent"], of["boot"], *values])


for record in consumer:
    try:
        handle(record.value)
    except (ValueError, TypeError, KeyError) as error:
        print("unreadable:", repr(error))
    try:
        consumer.commit()
    except KafkaError as error:
        # Another manager has this part of the topic now. It stores the message again, which changes nothing.
        print("not settled:", repr(error))
