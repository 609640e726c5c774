"""Also numbers its terms, so that Redis can refuse a command that comes too late."""

import os
import random
import time

from kazoo.client import KazooClient
from kazoo.exceptions import KazooException
from redis import Redis
from redis.exceptions import RedisError

redis = Redis.from_url(os.environ["DTS_REDIS_URL"], decode_responses=True, encoding_errors="replace")
zookeeper = KazooClient(os.environ["DTS_ZOOKEEPER"], timeout=float(os.environ["DTS_SESSION"]))
# Compares and moves in one step: KEYS are the newest term, from, to; ARGV is the term of whoever asks, and the end.
move = redis.register_script("""
if tonumber(redis.call('GET', KEYS[1]) or 0) > tonumber(ARGV[1]) then
    return redis.error_reply('OLDTERM a newer leader was here')
end
redis.call('SET', KEYS[1], ARGV[1])
return redis.call('LMOVE', KEYS[2], KEYS[3], 'RIGHT', ARGV[2])
""")


def assign(term: int) -> None:
    """Give out all tasks that are waiting."""
    while live := zookeeper.get_children("/live-agents"):
        if not move(["scheduler:term", "queue:tasks", f"queue:agent:{random.choice(live)}"], [term, "LEFT"]):
            return


def take_back(term: int) -> None:
    """Put what the dead had in hand back where it is taken from next."""
    # In this order: an agent that comes in between is in the list.
    queues = list(redis.scan_iter("queue:agent:*"))
    live = zookeeper.get_children("/live-agents")
    for queue in queues:
        while queue.removeprefix("queue:agent:") not in live and move(
            ["scheduler:term", queue, "queue:tasks"], [term, "RIGHT"]
        ):
            pass


zookeeper.start()
while True:
    election = zookeeper.Lock("/scheduler/election")
    try:
        election.acquire()
        zookeeper.ensure_path("/live-agents")
        # The number at the end of its election node is higher than that of every leader before.
        term = int(election.node[-10:])
        while zookeeper.connected:
            take_back(term)
            assign(term)
            time.sleep(0.05)
    except (KazooException, RedisError) as error:
        print("not leading:", repr(error))
    finally:
        # Also after a short interruption: else it would wait behind its own old entry.
        election.release()
