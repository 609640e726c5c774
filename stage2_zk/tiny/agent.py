"""The agent of stage 1, with two changes: it registers in ZooKeeper, and it has a queue of its own.

python -m stage2_zk.tiny.agent agent-1
"""

import json
import os
import subprocess
import sys
import time

from kazoo.client import KazooClient
from redis import Redis


def register(name: str) -> None:
    """Create an ephemeral node. ZooKeeper deletes it when this process has been silent for 4 seconds."""
    zookeeper = KazooClient(os.environ["DTS_ZOOKEEPER"], timeout=4)
    zookeeper.start()  # A thread of kazoo keeps the session alive from now on.
    while zookeeper.exists(f"/live-agents/{name}"):
        print("my name is taken; waiting until that session ends")
        time.sleep(2)
    zookeeper.create(f"/live-agents/{name}", ephemeral=True, makepath=True)


def work(redis: Redis, name: str) -> None:
    """Wait for a task, a second at most, and run it."""
    taken = redis.brpop([f"queue:agent:{name}"], timeout=1)
    if not taken:
        return
    task = json.loads(taken[1])
    content = str(task["content"]).encode(errors="backslashreplace").decode()  # JSON allows invalid Unicode.
    key = f"task:{task['taskId']}"
    redis.hset(key, mapping={"content": content, "status": "RUNNING"})
    print(task["taskId"], "started:", content)
    try:
        done = subprocess.run(["sh", "-c", content], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    except (ValueError, OSError) as error:  # The command can't start: it has a NUL byte, or is too long.
        done = subprocess.CompletedProcess(content, returncode=126, stdout=str(error).encode())
    status = "SUCCESS" if done.returncode == 0 else "FAILED"
    redis.hset(key, mapping={"status": status, "exitCode": done.returncode, "result": done.stdout})
    print(task["taskId"], "ended:", status)


def main(name: str) -> None:
    """Work until Ctrl-C."""
    redis = Redis.from_url(os.environ["DTS_REDIS_URL"])
    register(name)
    print("waiting for tasks")
    while True:
        work(redis, name)


if __name__ == "__main__":
    main(sys.argv[1])
