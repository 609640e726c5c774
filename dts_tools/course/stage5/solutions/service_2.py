"""Also logs each task that it has stored, as one line of JSON."""

import json
import os
import time
import uuid
from collections.abc import Callable
from contextlib import suppress
from threading import Thread
from typing import Any

import rpyc
from kazoo.client import KazooClient
from kazoo.exceptions import KazooException
from redis import Redis
from redis.exceptions import RedisError

port = int(os.environ["PORT"])
redis = Redis.from_url(os.environ["DTS_REDIS_URL"], decode_responses=True)
zookeeper = KazooClient(os.environ["DTS_ZOOKEEPER"], timeout=float(os.environ["DTS_SESSION"]))

# KEYS: the request, the task, the queue. ARGV: the task's id, its message, and whether there is a requestId.
# Returns the id of the task that the request has made, or '' where another task has the id.
store = redis.register_script("""
local known = ARGV[3] == '1' and redis.call('GET', KEYS[1])
if known then return known end
if redis.call('HSETNX', KEYS[2], 'status', 'PENDING') == 0 then return '' end
if ARGV[3] == '1' then redis.call('SET', KEYS[1], ARGV[1]) end
redis.call('LPUSH', KEYS[3], ARGV[2])
return ARGV[1]
""")


def log(event: str, **more: Any) -> None:
    """Print one line of JSON."""
    print(json.dumps({"time": round(time.time(), 3), "event": event, **more}))


def submit(task: dict[str, Any]) -> tuple[int, dict[str, Any]]:
    """Store and queue a task, all or nothing. Return the status and the body of the answer."""
    task_id, request = task.pop("taskId", None) or uuid.uuid4().hex, task.pop("requestId", None)
    message = json.dumps({"taskId": task_id, "type": "SHELL", **task})
    keys = [f"request:{request or task_id}", f"task:{task_id}", "queue:tasks"]
    made = store(keys, [task_id, message, int(bool(request))])
    if not made:
        return 409, {"error": f"there is a task {task_id} already"}
    log("stored", taskId=made)
    return 201 if made == task_id else 200, {"taskId": made, "status": "PENDING"}


def read(task_id: str) -> tuple[int, dict[str, Any]]:
    """Return what is known of a task."""
    task = redis.hgetall(f"task:{task_id}")
    if not task:
        return 404, {"error": f"there is no task {task_id}"}
    return 200, {"taskId": task_id, **task}


def answer(handle: Callable[[], tuple[int, Any]]) -> str:
    """Return the result of `handle` as JSON. rpyc copies a text, but would send a dict only as a reference."""
    try:
        return json.dumps(handle())
    except RedisError as error:
        return json.dumps((503, {"error": f"Redis is away: {error}"}))


class TaskService(rpyc.Service):
    """Other programs can call the methods whose names begin with `exposed_`."""

    def exposed_submit(self, task: str) -> str:
        return answer(lambda: submit(json.loads(task)))

    def exposed_read(self, task_id: str) -> str:
        return answer(lambda: read(task_id))


def stay_registered() -> None:
    """Create the node whenever it is missing: it disappears with its session, also with that of an earlier life."""
    while True:
        with suppress(KazooException):
            zookeeper.create(f"/dts/task-manager/providers/127.0.0.1:{port}", ephemeral=True, makepath=True)
        time.sleep(0.5)


zookeeper.start(timeout=120)
server = rpyc.ThreadedServer(TaskService, hostname="127.0.0.1", port=port)
# Listen first: the API may call as soon as the node is there.
server.listener.listen()
Thread(target=stay_registered, daemon=True).start()
server.start()
