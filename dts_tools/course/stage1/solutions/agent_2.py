"""Also says that a task is running, and how it failed."""

import json
import os
import subprocess

from redis import Redis

redis = Redis.from_url(os.environ["DTS_REDIS_URL"], decode_responses=True)


def handle(message: str) -> None:
    """Run one task."""
    task = json.loads(message)
    key = f"task:{task['taskId']}"
    redis.hset(key, "status", "RUNNING")
    done = subprocess.run(
        ["sh", "-c", task["content"]], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, errors="replace", check=False
    )
    status = "FAILED" if done.returncode else "SUCCESS"
    redis.hset(key, mapping={"status": status, "exitCode": done.returncode, "result": done.stdout})


while True:
    if taken := redis.brpop(["queue:tasks"], timeout=1):
        handle(taken[1])
