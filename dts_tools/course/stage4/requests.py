"""Sends requests to a student's API, and looks at their results."""

import json
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from http.client import HTTPConnection, HTTPException

from dts_tools.course.check_run import CheckRun
from dts_tools.course.expectations import MOST, Expectation
from dts_tools.course.misplaced import misplaced_key
from dts_tools.course.tasks import JournaledTask
from dts_tools.course.trace import CHECK
from dts_tools.lab.fair_clock import poll_until
from dts_tools.lab.ports import LOOPBACK

API = "api-1"
PATH = "/api/v1/tasks"
AS_JSON = "-H Content-Type:application/json"
"""Without this option of curl, frameworks like Flask and Express don't read the body."""
CREATED = (200, 201)
"""The statuses of an accepted task. 200 means that it was accepted before."""
ANSWERS_WITHIN = 15.0
RETRIES_WITHIN = 5.0
CONNECTS_WITHIN = 5.0
"""Simple servers refuse some connections when many come at once."""


@dataclass(frozen=True, slots=True)
class Reply:
    """An answer. `status` is 0 if there was none."""

    status: int
    text: str = ""
    timed_out: bool = False
    """Whether the API has kept the request for ANSWERS_WITHIN seconds, without an answer."""

    def __str__(self) -> str:
        return f"{self.status} {self.text.strip()[:MOST]}".strip() if self.status else ""

    @property
    def body(self) -> Mapping[str, object]:
        """The JSON object in the body, or an empty one."""
        return _object(self.text)

    @property
    def task_id(self) -> str:
        """The id of the accepted task."""
        return str(self.body.get("taskId", ""))

    def is_one_of(self, statuses: Collection[int], has: str = "") -> Expectation:
        """Expect one of these statuses, and this text in the body."""
        expected = f"{' | '.join(map(str, statuses))} {has}".strip()
        return Expectation(expected, lambda: (self.status in statuses and has in self.text, str(self)))


def post(trial: CheckRun, body: object, *, quiet: bool = False, to: str = API) -> Reply:
    """Submit a task to the API `to`. `body` is an object for JSON, or raw bytes."""
    raw = body if isinstance(body, bytes) else json.dumps(body, ensure_ascii=False).encode()
    if not quiet:
        trial.did(f"curl -i {_address(trial, to)}{PATH} {AS_JSON} -d '{raw.decode(errors='backslashreplace')}'")
    return _request(trial, "POST", PATH, raw, to)


def post_until_accepted(trial: CheckRun, body: object) -> Reply:
    """Submit a task, and try again for some seconds while the answer is 503. Returns the last answer."""
    reply = post(trial, body)

    def answered() -> bool:
        nonlocal reply
        if reply.status == 503:
            reply = post(trial, body, quiet=True)
        return reply.status != 503

    poll_until(answered, RETRIES_WITHIN, every=0.2)
    return reply


def get(trial: CheckRun, task_id: str) -> Reply:
    """Read a task."""
    trial.did(f"curl -i {_address(trial)}{PATH}/{task_id}")
    return _request(trial, "GET", f"{PATH}/{task_id}")


def get_page(trial: CheckRun, path: str) -> Reply:
    """Request another page, without a line about it."""
    return _request(trial, "GET", path)


def queued(trial: CheckRun, task_id: str, count: int = 1, **fields: object) -> Expectation:
    """Expect `count` messages of a task in queue:tasks, with these fields."""

    def look() -> tuple[bool, str]:
        there = [str(message) for message in trial.redis.lrange("queue:tasks", 0, -1)]
        found = [message for message in there if task_id and str(_object(message).get("taskId")) == task_id]
        complete = all(_object(message).items() >= fields.items() for message in found)
        return len(found) == count and complete, "\n".join(found)

    wanted = json.dumps({"taskId": task_id, **fields}).removesuffix("}")
    cause = partial(misplaced_key, trial.redis, "queue:tasks", "list")
    return Expectation(f"{count} × {wanted}, …}}", look, "redis-cli LRANGE queue:tasks 0 -1", cause)


def pending(trial: CheckRun, task_id: str) -> Expectation:
    """Expect the status PENDING in the hash of a task."""
    return trial.fields(JournaledTask(task_id, "", trial.servers.notes), status="PENDING")


def _object(text: str) -> Mapping[str, object]:
    with suppress(ValueError):
        found = json.loads(text)
        return found if isinstance(found, dict) else {}
    return {}


def _address(trial: CheckRun, name: str = API) -> str:
    return f"{LOOPBACK}:{trial.programs[name].port}"


def _request(trial: CheckRun, method: str, path: str, raw: bytes | None = None, to: str = API) -> Reply:
    program = trial.programs[to]
    connection = HTTPConnection(LOOPBACK, program.port, timeout=ANSWERS_WITHIN)

    def connected() -> bool:
        with suppress(OSError):
            connection.connect()
            return True
        return program.gave_up is not None

    try:
        poll_until(connected, CONNECTS_WITHIN)
        trial.trace.add(CHECK, to, f"{method} {path if raw is None else raw.decode(errors='replace')}")
        connection.request(method, path, raw, {"Content-Type": "application/json"} if raw is not None else {})
        answer = connection.getresponse()
        reply = Reply(answer.status, answer.read().decode(errors="replace"))
    except TimeoutError:
        return Reply(0, timed_out=True)
    except OSError, HTTPException:
        return Reply(0)
    finally:
        connection.close()
    trial.trace.add(to, CHECK, str(reply))
    return reply
