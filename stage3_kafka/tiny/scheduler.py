"""The scheduler of stage 2, with one change: it sends each task to the agent's Kafka topic.

python -m stage3_kafka.tiny.scheduler
"""

import json
import os
import random
import time

from kafka import KafkaProducer
from kazoo.client import KazooClient
from redis import Redis

agents: list[str] = []


def remember(names: list[str]) -> None:
    """Keep the list of live agents. kazoo calls this whenever a node in /live-agents appears or disappears."""
    agents[:] = sorted(names)
    print("live agents:", ", ".join(agents) or "none")


def assign(redis: Redis, producer: KafkaProducer) -> None:
    """Wait for a task, a second at most, and send it to the topic of a random agent."""
    taken = redis.brpop(["queue:tasks"], timeout=1)
    if not taken:
        return
    # From here on the task is in no list: only this process knows it.
    task = json.loads(taken[1])
    while not agents:
        print(task["taskId"], "waits for an agent")
        time.sleep(2)
    agent = random.choice(agents)
    print(task["taskId"], "goes to", agent)
    content = str(task["content"]).encode(errors="backslashreplace").decode()  # JSON allows invalid Unicode.
    # The command stays in Redis, which has a password. Everybody on this machine can write to this Kafka.
    redis.hset(f"task:{task['taskId']}", mapping={"content": content, "status": "DISPATCHED"})
    producer.send(f"task-dispatch-topic.{agent}", json.dumps({"taskId": task["taskId"]}).encode()).get()


def main() -> None:
    """Stand by until elected, then assign tasks until Ctrl-C."""
    redis = Redis.from_url(os.environ["DTS_REDIS_URL"])
    producer = KafkaProducer(bootstrap_servers=os.environ["DTS_KAFKA"])
    zookeeper = KazooClient(os.environ["DTS_ZOOKEEPER"], timeout=4)
    zookeeper.start()
    print("standing by")
    # The election: each scheduler creates a numbered ephemeral node, and waits here until its number is the lowest.
    with zookeeper.Lock("/scheduler/election"):
        print("elected as the leader")
        zookeeper.ensure_path("/live-agents")
        zookeeper.ChildrenWatch("/live-agents", remember)
        while True:
            assign(redis, producer)


if __name__ == "__main__":
    main()
