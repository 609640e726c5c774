"""Also logs what happens to each task, and changes of its own state, as lines of JSON."""

import json
import os
import time
from typing import Any

from kafka import KafkaProducer
from kafka.errors import KafkaError
from kazoo.client import KazooClient
from kazoo.exceptions import KazooException, NoNodeError
from redis import Redis
from redis.exceptions import RedisError

# With "surrogateescape", bytes that are not UTF-8 raise no error, and `encode` can restore them for LREM.
redis = Redis.from_url(os.environ["DTS_REDIS_URL"], decode_responses=True, encoding_errors="surrogateescape")
zookeeper = KazooClient(os.environ["DTS_ZOOKEEPER"], timeout=float(os.environ["DTS_SESSION"]))
agents = KafkaProducer(bootstrap_servers=os.environ["DTS_KAFKA"])
sent: dict[tuple[str, str], float] = {}
"""When the order for an attempt was sent last."""
known = ""
"""What was logged of the own state last."""

# Both scripts refuse a term that is over. KEYS are the newest term, from, to, and the task.
# ARGV is the term and the message; then the agent, its boot and the command.
CURRENT = """
if tonumber(redis.call('GET', KEYS[1]) or 0) > tonumber(ARGV[1]) then
    return redis.error_reply('OLDTERM a newer leader was here')
end
redis.call('SET', KEYS[1], ARGV[1])
if redis.call('LREM', KEYS[2], -1, ARGV[2]) == 0 then return 0 end
"""
give = redis.register_script(f"""{CURRENT}
local status = redis.call('HGET', KEYS[4], 'status')
if status == 'SUCCESS' or status == 'FAILED' then return 0 end
redis.call('LPUSH', KEYS[3], ARGV[2])
redis.call('HSET', KEYS[4], 'status', 'SCHEDULED', 'agent', ARGV[3], 'boot', ARGV[4], 'content', ARGV[5])
return redis.call('HINCRBY', KEYS[4], 'attempt', 1)
""")
take_back = redis.register_script(f"{CURRENT} return redis.call('RPUSH', KEYS[3], ARGV[2])")


def log(event: str, **more: Any) -> None:
    """Print one line of JSON."""
    print(json.dumps({"time": round(time.time(), 3), "event": event, **more}))


def change(state: str) -> None:
    """Log how this program is doing, if that has changed."""
    global known
    if state != known:
        log(state)
    known = state


def boot_of(agent: str) -> str | None:
    """The present life of an agent, as its lease says; None where it is dead."""
    return redis.hget(f"agent:{agent}", "boot")


def registered(agent: str) -> str:
    """The life that an agent has registered."""
    try:
        return json.loads(zookeeper.get(f"/live-agents/{agent}")[0])["boot"]
    except NoNodeError:
        return ""


def read(message: str) -> dict[str, str] | None:
    """Return the task of a message. An invalid message becomes a dead letter, as in step 1.3."""
    try:
        task = json.loads(message)
        # Raises an error unless all three are valid text.
        "".join([message, task["taskId"], task["content"]]).encode()
    except (ValueError, TypeError, KeyError, RecursionError) as error:
        redis.lpush("queue:tasks:dead", json.dumps({"reason": repr(error), "body": message}))
        return None
    return task


def assign(term: int) -> None:
    """Give each agent one task that it runs, and one that waits."""
    for agent in zookeeper.get_children("/live-agents"):
        queue, boot = f"queue:agent:{agent}", boot_of(agent)
        message = redis.lindex("queue:tasks", -1)
        if message is not None and boot and boot == registered(agent) and redis.llen(queue) < 2:
            if not (task := read(message)):
                redis.lrem("queue:tasks", -1, message.encode(errors="surrogateescape"))
                continue
            keys = ["scheduler:term", "queue:tasks", queue, f"task:{task['taskId']}"]
            give(keys, [term, message, agent, boot, task["content"]])


def look_after(term: int, agent: str) -> None:
    """Send the orders of an agent, and again until it has begun. Take back what it has if it is dead."""
    queue, alive = f"queue:agent:{agent}", boot_of(agent)
    for message in redis.lrange(queue, 0, -1):
        task_id = json.loads(message)["taskId"]
        status, attempt, boot = redis.hmget(f"task:{task_id}", "status", "attempt", "boot")
        if status in {"SUCCESS", "FAILED"}:
            redis.lrem(queue, -1, message)
        elif boot != alive:
            take_back(["scheduler:term", queue, "queue:tasks"], [term, message])
            log("taken back", taskId=task_id, agent=agent)
        elif status == "SCHEDULED" and time.monotonic() - sent.get((task_id, attempt), -1) > 1:
            sent[task_id, attempt] = time.monotonic()
            task = {"taskId": task_id, "attempt": int(attempt)}
            order = {"schema": 1, "kind": "dispatch", "agent": agent, "boot": boot, "tasks": [task]}
            agents.send(f"task-dispatch-topic.{agent}", json.dumps(order).encode())
            log("ordered", **task, agent=agent)


zookeeper.start()
while True:
    election = zookeeper.Lock("/scheduler/election")
    try:
        election.acquire()
        zookeeper.ensure_path("/live-agents")
        # The number at the end of its election node is higher than that of every leader before.
        term = int(election.node[-10:])
        while zookeeper.connected:
            for agent in redis.smembers("agents:known"):
                look_after(term, agent)
            assign(term)
            change("leading")
            time.sleep(0.05)
    except KazooException, RedisError, KafkaError:
        change("not leading")
        time.sleep(0.2)
    finally:
        # Also after a short interruption: else it would wait behind its own old entry.
        election.release()
