"""Also ends what an earlier life has left running, before it runs the task again."""

import contextlib
import json
import os
import signal
import subprocess
from typing import Any

from redis import Redis

# Bytes that are no text come as "\ufffd", instead of ending the program.
redis = Redis.from_url(os.environ["DTS_REDIS_URL"], decode_responses=True, encoding_errors="replace")
own_list = f"queue:agent:{os.environ['DTS_AGENT']}"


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


def run(content: str, limit: float | None, attempt: int, key: str) -> dict[str, str | int]:
    """Run a command, for so many seconds at most. Return the fields that say how it ended."""
    try:
        command = subprocess.Popen(
            ["sh", "-c", content],
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            errors="replace",
            start_new_session=True,
            env={**os.environ, "TASK_ATTEMPT": str(attempt)},
        )
    except (OSError, ValueError) as error:
        # A command can't be started if it contains a NUL, or is too long.
        return {"status": "FAILED", "exitCode": 126, "result": str(error)}
    redis.hset(key, "group", command.pid)
    try:
        output, _ = command.communicate(timeout=limit)
    except subprocess.TimeoutExpired:
        # The command leads a process group of its own: all that it has started is in there.
        os.killpg(command.pid, signal.SIGKILL)
        return {"status": "FAILED", "reason": "TIMEOUT", "result": command.communicate()[0]}
    status = "FAILED" if command.returncode else "SUCCESS"
    return {"status": status, "exitCode": command.returncode, "result": output}


def handle(message: str) -> None:
    """Run one task, unless it has ended."""
    try:
        task = read(message)
    except (ValueError, TypeError, OverflowError, RecursionError) as error:
        redis.lpush("queue:tasks:dead", json.dumps({"reason": str(error), "body": message}))
        return
    key = f"task:{task['taskId']}"
    if redis.hget(key, "status") in {"SUCCESS", "FAILED"}:
        return
    if group := redis.hget(key, "group"):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(int(group), signal.SIGKILL)
    attempt = redis.hincrby(key, "attempt", 1)
    redis.hset(key, "status", "RUNNING")
    redis.hset(key, mapping=run(task["content"], task.get("timeout"), attempt, key))


while True:
    # The message stays in this agent's own list until the end of its task is stored.
    message = redis.lindex(own_list, -1)
    if message is None:
        redis.blmove("queue:tasks", own_list, 1, "RIGHT", "LEFT")
    else:
        handle(message)
        redis.rpop(own_list)
