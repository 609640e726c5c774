"""4.2: say what is wrong."""

import json

from dts_tools.course.check_run import CheckRun
from dts_tools.course.expectations import Expectation
from dts_tools.course.stage4.providers import kill_api, start_api
from dts_tools.course.stage4.requests import CREATED, PATH, Reply, get, post, post_until_accepted, queued
from dts_tools.course.step import API, SourceRef, Step
from dts_tools.course.student_programs import CheckFailed
from dts_tools.course.tasks import JournaledTask

WRONG: tuple[tuple[bytes, str], ...] = (
    (b'{"content": "echo hi', ""),
    (b"[]", ""),
    (b"42", ""),
    (b"{}", "content"),
    (b'{"content": 7}', "content"),
    (b'{"content": ""}', "content"),
    (b'{"content": "echo hi", "retrys": 3}', "retrys"),
    (b'{"content": "echo hi", "retries": -1}', "retries"),
    (b'{"content": "echo hi", "retries": "three"}', "retries"),
    (b'{"content": "echo hi", "timeout": 0}', "timeout"),
    (b'{"content": "echo hi", "taskId": "../etc"}', "taskId"),
    (b'{"content": "echo hi", "retries": 1.5}', "retries"),
    (b'{"content": "echo hi", "retries": true}', "retries"),
    (b'{"content": "echo hi", "timeout": -1}', "timeout"),
    (b'{"content": "echo hi", "timeout": "ten"}', "timeout"),
    (b'{"content": "echo hi", "taskId": "a/b"}', "taskId"),
    (b'{"content": "echo hi", "requestId": 7}', "requestId"),
)
"""Invalid requests, each with the name of the wrong field."""
VALID: tuple[dict[str, object], ...] = ({"retries": 0}, {"timeout": 1}, {"taskId": "Db_2.x"}, {"requestId": "order 7"})
"""Fields that a rule refuses if it is too strict."""


def check(trial: CheckRun) -> None:
    """Send invalid requests, which have to be refused with a reason. Send a valid one after each."""
    start_api(trial)
    for raw, field in WRONG:
        request = raw.decode()
        reply = post(trial, raw)
        _expect_no_server_error(reply, request)
        trial.expect("refused", reply.is_one_of([422] if field else [400, 422]), within=0, request=request)
        trial.expect("named", reply.is_one_of([400, 422], field), within=0, request=request, field=field)
        good = post(trial, {"content": "echo good", "timeout": 1.5, "retries": 2})
        trial.expect("good", good.is_one_of([201]), within=0, request=request)
        trial.expect("passed_on", queued(trial, good.task_id, timeout=1.5, retries=2), within=0)
    trial.expect("hashes", _hashes(trial, len(WRONG)), within=0)
    trial.expect("nothing", trial.length("queue:tasks", len(WRONG)), within=0, count=len(WRONG))
    _unknown(trial)
    _taken(trial)
    for valid in VALID:
        trial.expect("valid", post_until_accepted(trial, {"content": "echo hi", **valid}).is_one_of([201]), within=0)


def _expect_no_server_error(reply: Reply, request: str) -> None:
    """Raise CheckFailed if the answer is missing or a server error, although the request was invalid."""
    if reply.status >= 500 or not reply.status:
        raise CheckFailed("blamed", reply.is_one_of([422]), str(reply), request=request)


def _hashes(trial: CheckRun, count: int) -> Expectation:
    def look() -> tuple[bool, str]:
        seen = len(set(trial.redis.scan_iter("task:*", _type="hash")))
        return seen == count, str(seen)

    return Expectation(str(count), look, "redis-cli KEYS 'task:*' | wc -l")


def _unknown(trial: CheckRun) -> None:
    reply = get(trial, f"no-{trial.word()}")
    _expect_no_server_error(reply, f"GET {PATH}/…")
    trial.expect("unknown", reply.is_one_of([404]), within=0)


def _taken(trial: CheckRun) -> None:
    """Submit two tasks with the same id. Between them the first one starts to run, and the API restarts."""
    task_id = f"backup-{trial.word()}"
    trial.expect("own", post(trial, {"taskId": task_id, "content": "echo one"}).is_one_of([201], task_id), within=0)
    trial.did(f"redis-cli HSET task:{task_id} status RUNNING")
    trial.redis.hset(f"task:{task_id}", "status", "RUNNING")
    kill_api(trial)
    start_api(trial)
    reply = post_until_accepted(trial, {"taskId": task_id, "content": "echo two"})
    trial.expect("taken", reply.is_one_of([409]), within=0)
    trial.expect("running", trial.fields(JournaledTask(task_id, "", trial.servers.notes), status="RUNNING"), within=0)
    trial.expect("kept", queued(trial, task_id, content="echo one"), within=0)


def show(trial: CheckRun) -> None:
    """A field is misspelt, and the API accepts it."""
    start_api(trial)
    reply = post(trial, {"content": "./backup.sh", "retrys": 3})
    trial.audience.saw("", str(reply))
    trial.ask("show.ask")
    trial.see(queued(trial, reply.task_id))
    message = json.loads(trial.redis.lindex("queue:tasks", 0) or "{}")
    if reply.status not in CREATED or "retries" in message:
        raise CheckFailed("")
    trial.tell("show.end")


SOURCE = SourceRef("stage4_api/api/handling/problems.py", "REFUSED")
STEP = Step("refused", check, show, (SOURCE,), API)
