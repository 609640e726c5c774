"""Takes one task after the other from queue:tasks, runs it, and stores what it printed."""

import json
import os
import subprocess

from redis import Redis

redis = Redis.from_url(os.environ["DTS_REDIS_URL"], decode_responses=True)

while True:
    # With a time limit, for redis-py gives up after five seconds without an answer.
    if taken := redis.brpop(["queue:tasks"], timeout=1):
        task = json.loads(taken[1])
        # With `errors`, the output is text, and bytes that are not UTF-8 raise no error.
        done = subprocess.run(["sh", "-c", task["content"]], stdout=subprocess.PIPE, errors="replace", check=False)
        redis.hset(f"task:{task['taskId']}", mapping={"status": "SUCCESS", "result": done.stdout})
