"""Also logs what it has stored of each task, and changes of its own state, as lines of JSON."""

import json
import os
import time
from typing import Any

from kafka import KafkaConsumer
from kafka.errors import KafkaError
from redis import Redis
from redis.exceptions import RedisError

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
redis.call('HSET', KEYS[1], unpack(ARGV, 4))
return 1
""")


known = ""
"""What was logged of the own state last."""
ended = 0
"""How many tasks have ended since this manager was started."""


def log(event: str, **more: Any) -> None:
    """Print one line of JSON."""
    print(json.dumps({"time": round(time.time(), 3), "event": event, **more}))


def change(state: str) -> None:
    """Log how this program is doing, if that has changed."""
    global known
    if state != known:
        log(state)
    known = state


def handle(message: bytes) -> None:
    """Store all updates of a message. Raises ValueError, TypeError or KeyError where it makes no sense."""
    global ended
    for update in json.loads(message)["updates"]:
        of, fields = update["of"], {"status": "RUNNING"}
        if "result" in update:
            result = update["result"]
            fields = {"status": result["status"], "exitCode": result["exit_code"], "result": result["output"]}
        values = [part for field in fields.items() for part in field]
        if store([f"task:{of['task_id']}"], [of["attempt"], of["agent"], of["boot"], *values]) > 0:
            ended += "result" in update
            log("stored", taskId=of["task_id"], status=fields["status"], ended=ended)


def stored(message: bytes) -> bool:
    """Whether nothing is left to do with a message."""
    try:
        handle(message)
    except (ValueError, TypeError, KeyError) as error:
        log("unreadable", error=repr(error))
    except RedisError:
        change("waiting for Redis")
        return False
    change("storing")
    return True


for record in consumer:
    while not stored(record.value):
        time.sleep(0.2)
    try:
        consumer.commit()
    except KafkaError as error:
        # Another manager has this part of the topic now. It stores the message again, which changes nothing.
        log("not settled", error=repr(error))
