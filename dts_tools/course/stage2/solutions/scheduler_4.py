"""Also stands for election, and works only while it leads."""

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


def take_back() -> None:
    """Put what the dead had in hand back where it is taken from next."""
    # In this order: an agent that comes in between is in the list.
    queues = list(redis.scan_iter("queue:agent:*"))
    live = zookeeper.get_children("/live-agents")
    for queue in queues:
        while queue.removeprefix("queue:agent:") not in live and redis.lmove(queue, "queue:tasks", "RIGHT", "RIGHT"):
            pass


zookeeper.start()
while True:
    election = zookeeper.Lock("/scheduler/election")
    try:
        election.acquire()
        zookeeper.ensure_path("/live-agents")
        while zookeeper.connected:
            take_back()
            assign()
            time.sleep(0.05)
    except KazooException as error:
        print("not leading:", repr(error))
    finally:
        # Also after a short interruption: else it would wait behind its own old entry.
        election.release()
