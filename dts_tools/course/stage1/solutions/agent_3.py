"""Also puts messages aside that make no sense."""

import json
import os
import subprocess
from typing import Any

from redis import Redis

# Bytes that are no text come as "\ufffd", instead of ending the program.
redis = Redis.from_url(os.environ["DTS_REDIS_URL"], decode_responses=True, encoding_errors="replace")


def read(message: str) -> dict[str, Any]:
    """Return the task that a message describes. Raises an error if the message is invalid."""
    task = json.loads(message)
    if not (isinstance(task, dict) and isinstance(task.get("taskId"), str) and isinstance(task.get("content"), str)):
        raise TypeError("a task needs a taskId and a content, both text")
    # JSON can contain half a character, like "\ud800". This raises an error for it.
    (task["taskId"] + task["content"]).encode()
    if "timeout" in task:
        task["timeout"] = float(task["timeout"])
        if not task["timeout"] <= 1_000_000:
            raise ValueError("a timeout is at most 1,000,000 seconds")
    return task


def handle(message: str) -> None:
    """Run one task, or put its message aside."""
    try:
        task = read(message)
    except (ValueError, TypeError, OverflowError, RecursionError) as error:
        redis.lpush("queue:tasks:dead", json.dumps({"reason": str(error), "body": message}))
        return
    key = f"task:{task['taskId']}"
    redis.hset(key, "status", "RUNNING")
    try:
        done = subprocess.run(
            ["sh", "-c", task["content"]],
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            errors="replace",
            check=False,
        )
    except (OSError, ValueError) as error:
        # A command can't be started if it contains a NUL, or is too long.
        done = subprocess.CompletedProcess([], 126, str(error))
    status = "FAILED" if done.returncode else "SUCCESS"
    redis.hset(key, mapping={"status": status, "exitCode": done.returncode, "result": done.stdout})


while True:
    if taken := redis.brpop(["queue:tasks"], timeout=1):
        handle(taken[1])
