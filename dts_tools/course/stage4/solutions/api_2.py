"""Also says what is wrong with a request."""

import json
import os
import re
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from redis import Redis
from redis.exceptions import RedisError

redis = Redis.from_url(os.environ["DTS_REDIS_URL"], decode_responses=True)
RULES = {
    "content": (lambda value: isinstance(value, str) and value.strip(), "a command"),
    "timeout": (lambda value: type(value) in (int, float) and value > 0, "a number of seconds above 0"),
    "retries": (lambda value: type(value) is int and value >= 0, "a whole number, 0 or more"),
    "taskId": (lambda value: isinstance(value, str) and re.fullmatch(r"[\w-][\w.-]*", value), "letters, digits, -_."),
    "requestId": (lambda value: isinstance(value, str) and value, "a text"),
}


class Refused(Exception):
    """The request can't be carried out: a status, and the reason."""


def parse_task(raw: bytes) -> dict[str, Any]:
    """Return the task that a request describes. Raises Refused."""
    try:
        task = json.loads(raw)
    except ValueError as error:
        raise Refused(400, f"this is not JSON: {error}") from error
    if not isinstance(task, dict):
        raise Refused(422, 'a task is an object, like {"content": "echo hi"}')
    for field in task.keys() - RULES.keys():
        raise Refused(422, f"there is no field {field!r}; fields are {', '.join(RULES)}")
    for field, (fits, expected) in RULES.items():
        if (field in task or field == "content") and not fits(task.get(field)):
            raise Refused(422, f"{field} has to be {expected}")
    return task


def submit(task: dict[str, Any]) -> tuple[int, dict[str, Any]]:
    """Store a task, then queue it. Return the status and the body of the answer. Raises Refused."""
    task_id = task.pop("taskId", None) or uuid.uuid4().hex
    if not redis.hsetnx(f"task:{task_id}", "status", "PENDING"):
        raise Refused(409, f"there is a task {task_id} already")
    redis.lpush("queue:tasks", json.dumps({"taskId": task_id, "type": "SHELL", **task}))
    return 201, {"taskId": task_id, "status": "PENDING"}


def read(task_id: str) -> tuple[int, dict[str, Any]]:
    """Return what is known of a task. Raises Refused."""
    task = redis.hgetall(f"task:{task_id}")
    if not task:
        raise Refused(404, f"there is no task {task_id}")
    return 200, {"taskId": task_id, **task}


class Api(BaseHTTPRequestHandler):
    """Answers each request in a thread of its own."""

    def do_POST(self) -> None:
        raw = self.rfile.read(int(self.headers["Content-Length"]))
        self.answer(lambda: submit(parse_task(raw)))

    def do_GET(self) -> None:
        self.answer(lambda: read(self.path.rpartition("/")[2]))

    def answer(self, handle: Any) -> None:
        """Send what `handle` returns."""
        try:
            status, body = handle()
        except Refused as refused:
            status, body = refused.args[0], {"error": refused.args[1]}
        except RedisError as error:
            status, body = 503, {"error": f"Redis is away: {error}"}
        raw = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(raw)))
        self.end_headers()
        self.wfile.write(raw)


ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Api).serve_forever()
