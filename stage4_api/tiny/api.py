"""The task-api turns HTTP requests into RPC calls. It knows neither Redis nor Kafka, and has no state.

python -m stage4_api.tiny.api 8080
"""

import hmac
import json
import os
import socket
import sys
from typing import Any

import rpyc
from flask import Flask, abort, request
from kazoo.client import KazooClient

PROVIDERS = "/dts/task-manager/providers"

app = Flask(__name__)


def connect() -> rpyc.Connection:
    """Ask ZooKeeper which task-managers are alive, and connect to the oldest."""
    zookeeper = app.config["zookeeper"]
    managers = zookeeper.get_children(PROVIDERS)
    if not managers:
        raise ConnectionError("none is registered")
    address, _ = zookeeper.get(f"{PROVIDERS}/{min(managers)}")
    host, port = address.decode().split(":")
    connection = socket.create_connection((host, int(port)))
    connection.sendall(os.environ["DTS_RPC_SECRET"].encode())
    return rpyc.connect_stream(rpyc.SocketStream(connection), config={"sync_request_timeout": 3})


@app.before_request
def check_token() -> None:
    """Refuse a request without the token: whoever may submit tasks can run any command."""
    token, given = os.environ["DTS_API_TOKEN"], request.headers.get("Authorization", "")
    if not token or not hmac.compare_digest(given.encode(), f"Bearer {token}".encode()):
        abort(401)


@app.post("/api/v1/tasks")
def submit() -> tuple[dict[str, Any], int]:
    """Create a task."""
    if not isinstance(request.json, dict) or not isinstance(request.json.get("content"), str):
        return {"error": 'send JSON like {"content": "echo hi"}'}, 400
    content = request.json["content"].encode(errors="backslashreplace").decode()  # JSON allows invalid Unicode.
    with connect() as manager:
        task_id = manager.root.submit(content)  # It looks like a local call, and runs in the manager.
    return {"taskId": task_id, "status": "PENDING"}, 201


@app.get("/api/v1/tasks/<task_id>")
def get(task_id: str) -> tuple[dict[str, Any], int]:
    """Return the status and result of a task."""
    with connect() as manager:
        task = json.loads(manager.root.get(task_id))
    return (task, 200) if task else ({"error": "no such task"}, 404)


@app.errorhandler(OSError)
@app.errorhandler(EOFError)
def unavailable(error: Exception) -> tuple[dict[str, Any], int]:
    """Unlike a local call, a remote call can end without an answer. It may have been carried out, or not."""
    return {"error": f"no answer from a task-manager: {error}"}, 503


def main(port: int) -> None:
    """Answer requests from this machine until Ctrl-C."""
    app.config["zookeeper"] = zookeeper = KazooClient(os.environ["DTS_ZOOKEEPER"], timeout=4)
    zookeeper.start()
    zookeeper.ensure_path(PROVIDERS)
    app.run("127.0.0.1", port, debug=False)


if __name__ == "__main__":
    main(int(sys.argv[1]))
