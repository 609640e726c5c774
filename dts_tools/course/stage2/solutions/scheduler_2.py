"""Gives each task to an agent that is alive."""

import os
import random
import time

from kazoo.client import KazooClient
from kazoo.exceptions import KazooException
from redis import Redis

redis = Redis.from_url(os.environ["DTS_REDIS_URL"], decode_responses=True, encoding_errors="replace")
zookeeper = KazooClient(os.environ["DTS_ZOOKEEPER"], timeout=float(os.environ["DTS_SESSION"]))


def assign() -> None:
    """Give out all tasks that are waiting."""
    while live := zookeeper.get_children("/live-agents"):
        if not redis.lmove("queue:tasks", f"queue:agent:{random.choice(live)}", "RIGHT", "LEFT"):
            return


zookeeper.start()
while True:
    try:
        assign()
    except KazooException as error:
        # No agent has registered so far, or ZooKeeper answered late. Look again.
        print("no list of agents:", repr(error))
        time.sleep(0.2)
    time.sleep(0.05)
