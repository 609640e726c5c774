"""The start of an agent for step 2.1. It shows kazoo, a client for ZooKeeper (https://kazoo.readthedocs.io)."""

import os
import time

from kazoo.client import KazooClient
from kazoo.exceptions import KazooException
from redis import Redis

agent_id = os.environ["DTS_AGENT"]
# With "surrogateescape", bytes that are not UTF-8 raise no error, and `encode` can restore them for LREM.
redis = Redis.from_url(os.environ["DTS_REDIS_URL"], decode_responses=True, encoding_errors="surrogateescape")
zookeeper = KazooClient(os.environ["DTS_ZOOKEEPER"], timeout=float(os.environ["DTS_SESSION"]))
# Begins a session. zookeeper.stop() ends it.
zookeeper.start()

while True:
    try:
        # A node is like a file. This one stays for ever; with ephemeral=True it disappears with the session.
        if not zookeeper.exists(f"/live-agents/{agent_id}"):
            zookeeper.create(f"/live-agents/{agent_id}", makepath=True)
    except KazooException as error:
        print("ZooKeeper did not answer:", repr(error))
    if (message := redis.lindex(f"queue:agent:{agent_id}", -1)) is not None:
        # Check the message and run its task here, as in stage 1.
        print("not run:", ascii(message))
        # Not RPOP: a scheduler may have taken this message back, and the oldest one is another task then.
        redis.lrem(f"queue:agent:{agent_id}", -1, message.encode(errors="surrogateescape"))
    time.sleep(0.1)
