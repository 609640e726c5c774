"""The smallest agent that does what stage 1 asks: take a task from a Redis list, run it, store how it ended.

    dts tiny 1                          or by hand, with DTS_REDIS_URL set:
    python -m stage1_mvp.tiny_agent

Read it, then break it: README.md shows what is lost when it is killed at (1), (2) or (3), and which file of the real
agent prevents that.
"""

import json
import os
import subprocess
import sys

from redis import Redis

QUEUE = "queue:tasks"


def work(redis: Redis) -> None:
    """Wait for a task, a second at most, and run it."""
    taken = redis.brpop([QUEUE], timeout=1)
    if not taken:
        return
    # (1) From here on the task is in no list: only this process knows it.
    task = json.loads(taken[1])
    content = str(task["content"]).encode(errors="backslashreplace").decode()  # JSON allows invalid Unicode.
    key = f"task:{task['taskId']}"
    redis.hset(key, mapping={"content": content, "status": "RUNNING"})
    print(task["taskId"], "started:", content)
    # (2) From here on the task's status is RUNNING, whether or not anybody runs it.
    try:
        done = subprocess.run(["sh", "-c", content], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    except (ValueError, OSError) as error:  # The command can't start: it has a NUL byte, or is too long.
        done = subprocess.CompletedProcess(content, returncode=126, stdout=str(error).encode())
    # (3) The command has had its effect, and only this process knows how it ended.
    status = "SUCCESS" if done.returncode == 0 else "FAILED"
    redis.hset(key, mapping={"status": status, "exitCode": done.returncode, "result": done.stdout})
    print(task["taskId"], "ended:", status)


def main() -> None:
    """Work until Ctrl-C."""
    url = sys.argv[1] if len(sys.argv) > 1 else os.environ["DTS_REDIS_URL"]
    redis = Redis.from_url(url)
    print("waiting for tasks")
    while True:
        work(redis)


if __name__ == "__main__":
    main()
