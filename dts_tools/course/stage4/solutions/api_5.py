"""No longer uses Redis: it calls the service at a provider from the registry, and tries the next if that fails."""

import json
import os
import random
import re
from contextlib import closing, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import rpyc
from kazoo.client import KazooClient
from kazoo.exceptions import KazooException

zookeeper = KazooClient(os.environ["DTS_ZOOKEEPER"], timeout=float(os.environ["DTS_SESSION"]))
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


def providers() -> list[str]:
    """Return the addresses in the registry, in random order. A dead provider stays there until its session ends."""
    try:
        found = zookeeper.get_children("/dts/task-manager/providers")
    except KazooException:
        # No provider has registered so far, or ZooKeeper is away.
        return []
    return random.sample(found, len(found))


def call(method: str, *arguments: str) -> tuple[int, Any]:
    """Call a method of the service. Return the status and the body of the answer. Raises Refused."""
    for address in providers():
        host, port = address.split(":")
        with suppress(OSError, EOFError), closing(rpyc.SocketStream.connect(host, int(port))) as stream:
            connection = rpyc.connect_stream(stream)
            status, body = json.loads(getattr(connection.root, method)(*arguments))
            return status, body
    raise Refused(503, "no task-manager answers; try again later")


def submit(task: dict[str, Any]) -> tuple[int, Any]:
    """Let the service store a task. Raises Refused."""
    return call("submit", json.dumps(task))


class Api(BaseHTTPRequestHandler):
    """Answers each request in a thread of its own."""

    def do_POST(self) -> None:
        raw = self.rfile.read(int(self.headers["Content-Length"]))
        self.answer(lambda: submit(parse_task(raw)))

    def do_GET(self) -> None:
        self.answer(lambda: call("read", self.path.rpartition("/")[2]))

    def answer(self, handle: Any) -> None:
        """Send what `handle` returns."""
        try:
            status, body = handle()
        except Refused as refused:
            status, body = refused.args[0], {"error": refused.args[1]}
        raw = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(raw)))
        self.end_headers()
        self.wfile.write(raw)


zookeeper.start(timeout=120)
ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Api).serve_forever()
