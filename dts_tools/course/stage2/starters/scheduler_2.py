"""Your scheduler. `dts learn` starts and checks it."""

import os
import time

from kazoo.client import KazooClient
from kazoo.exceptions import KazooException
from redis import Redis

redis = Redis.from_url(os.environ["DTS_REDIS_URL"], decode_responses=True, encoding_errors="replace")
zookeeper = KazooClient(os.environ["DTS_ZOOKEEPER"], timeout=float(os.environ["DTS_SESSION"]))
zookeeper.start()

while True:
    try:
        agents = zookeeper.get_children("/live-agents")
        if waiting := redis.llen("queue:tasks"):
            # Move each message to the list of one of the agents here.
            print(waiting, "tasks are waiting for", agents)
    except KazooException as error:
        # No agent has registered so far, or ZooKeeper answered late.
        print("no list of agents:", repr(error))
    time.sleep(0.1)
