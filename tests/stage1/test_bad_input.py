"""Invalid tasks in queue:tasks fail with a reason or become dead letters, and the agent continues."""

import json
from typing import Any

import pytest

from common.domain.result import Reason
from common.domain.status import Status
from common.domain.task_fields import MAX_ARGUMENTS
from dts_tools.lab.until import until
from tests.support.queue_client import QueueClient

MAX = 1_000_000


@pytest.fixture
def queue_client(shared_agent: QueueClient) -> QueueClient:
    """One agent for the whole file. If it died, the following tests would fail."""
    return shared_agent


DEEP = "[" * 100_000
TASK = '{"content":"true",'

UNREADABLE: dict[str, tuple[str | bytes, str]] = {
    "nothing at all": ("", "not JSON"),
    "no JSON": ("echo hi", "not JSON"),
    "half of it": ('{"content":"ec', "not JSON"),
    "two of them": ('{"content":"true"}{"content":"true"}', "not JSON"),
    "single quotes": ("{'content':'true'}", "not JSON"),
    "UTF-16": ('{"content":"true"}'.encode("utf-16"), "not JSON"),
    "invalid UTF-8": (b'{"content":"\xff\xfe"}', "not JSON"),
    "nested too deep": (DEEP, "not JSON"),
    "content nested too deep": (f'{{"content":{DEEP}', "not JSON"),
    "a number": ("7", "object"),
    "null": ("null", "object"),
    "text": ('"echo hi"', "object"),
    "a list": ('[{"content":"true"}]', "object"),
    "no content": ('{"name":"empty"}', "content: field required"),
    "content null": ('{"content":null}', "content: "),
    "content a number": ('{"content":7}', "content: "),
    "content an object": ('{"content":{"sh":"true"}}', "content: "),
    "content empty": ('{"content":""}', "content: must not be empty"),
    "content blank": ('{"content":" \\n\\t"}', "content: must not be empty"),
    "content an empty list": ('{"content":[]}', "content: must not be an empty list"),
    "content a list of lists": ('{"content":["echo",[7]]}', "content.1: "),
    "content with NUL": ('{"content":"echo a\\u0000b"}', "content: must not contain NUL"),
    "NUL in a list": ('{"content":["echo","a\\u0000b"]}', "content: must not contain NUL"),
    "NUL in args": (TASK + '"args":["\\u0000"]}', "args: must not contain NUL"),
    "NUL in env": (TASK + '"env":{"A":"\\u0000"}}', "env: must not contain NUL"),
    "a lone surrogate": ('{"content":"echo \\ud800"}', "not JSON"),
    "content too long": (json.dumps({"content": "#" + "x" * MAX}), "content: is 1,000,001 bytes long"),
    "content too long in UTF-8": (json.dumps({"content": "ä" * (MAX // 2 + 1)}, ensure_ascii=False), "bytes long"),
    "a message over 2 MB": (json.dumps({"content": "x" * 2 * MAX}), "the message is 2,000,015 bytes long"),
    "5 MB": (b"x" * 5 * MAX, "the message is 5,000,000 bytes long"),
    "2 MB that are no UTF-8": (b"\xff" * 2 * MAX, "not JSON"),
    "timeout in words": (TASK + '"timeout":"ten"}', "timeout: input should be a valid number"),
    "timeout as a time of day": (TASK + '"timeout":"10:30"}', "timeout: input should be a valid number"),
    "timeout negative": (TASK + '"timeout":-1}', "timeout: must be more than 0"),
    "timeout zero": (TASK + '"timeout":0}', "timeout: must be more than 0"),
    "timeout NaN": (TASK + '"timeout":NaN}', "timeout: "),
    "timeout infinite": (TASK + '"timeout":Infinity}', "timeout: "),
    "timeout beyond numbers": (TASK + '"timeout":1e999}', "timeout: "),
    "timeout of 5000 digits": (TASK + f'"timeout":{"9" * 5000}}}', "the number is too long"),
    "timeout true": (TASK + '"timeout":true}', "timeout: input should be a valid number"),
    "timeout a year": (TASK + '"timeout":31536000}', "timeout: must be at most"),
    "retries in words": (TASK + '"retries":"three"}', "retries: input should be a valid integer"),
    "retries negative": (TASK + '"retries":-1}', "retries: must be at least 0"),
    "retries a fraction": (TASK + '"retries":1.5}', "retries: input should be a valid integer"),
    "retries true": (TASK + '"retries":true}', "retries: input should be a valid integer"),
    "retries a million": (TASK + '"retries":1000000}', "retries: must be at most 100"),
    "retries of 5000 digits": (TASK + f'"retries":{"9" * 5000}}}', "the number is too long"),
    "retryDelay negative": (TASK + '"retryDelay":-0.1}', "retryDelay: "),
    "outputLimit tiny": (TASK + '"outputLimit":1}', "outputLimit: "),
    "outputLimit huge": (TASK + '"outputLimit":1e12}', "outputLimit: "),
    "onAgentLost else": (TASK + '"onAgentLost":"shrug"}', "onAgentLost: input should be 'requeue', 'fail'"),
    "args a text": (TASK + '"args":"a b"}', "args: "),
    "args null": (TASK + '"args":[null]}', "args.0: "),
    "too many args": (json.dumps({"content": "true", "args": ["x"] * (MAX_ARGUMENTS + 1)}), "args: "),
    "dropped args": (json.dumps({"content": "./clean.sh", "args": ["-n"]}), "would run without them"),
    "env a list": (TASK + '"env":["A=1"]}', "env: "),
    "env without a value": (TASK + '"env":{"A":null}}', "env.A: "),
    "a key twice": (TASK + '"content":"false"}', "the key 'content' occurs twice"),
    "env name with =": (TASK + '"env":{"A=B":"1"}}', "env: the name 'a=b'"),
    "env name empty": (TASK + '"env":{"":"1"}}', "env: the name ''"),
    "type a number": (TASK + '"type":1}', "type: "),
    "type empty": (TASK + '"type":""}', "type: "),
    "name empty": (TASK + '"name":""}', "name: "),
    "name too long": (TASK + f'"name":"{"n" * 201}"}}', "name: "),
    "name with a line break": (TASK + '"name":"a\\nb"}', "name: must not contain control characters"),
    "name that colours": (TASK + '"name":"\\u001b[31mred"}', "name: must not contain control characters"),
    "a field with a typing error": (
        TASK + '"retrys":1}',
        "'retrys' is not a field of a task (did you mean 'retries'?)",
    ),
    "a guessed field": (TASK + '"retryCount":1}', "(did you mean 'retries'?)"),
    "a field in snake case": (TASK + '"retry_delay":1}', "'retry_delay' is not a field of a task"),
    "a field that only dts sets": (TASK + '"status":"SUCCESS"}', "'status' is not a field of a task"),
    "a field as long as the message": (TASK + f'"{"f" * MAX}":1}}', "'ffff"),
    "taskId empty": (TASK + '"taskId":""}', "taskId: "),
    "taskId false": (TASK + '"taskId":false}', "taskId: "),
    "taskId with a colon": (TASK + '"taskId":"a:history"}', "taskId: "),
    "taskId with a space": (TASK + '"taskId":"a b"}', "taskId: "),
    "taskId with a slash": (TASK + '"taskId":"../../etc"}', "taskId: "),
    "taskId with a line break": (TASK + '"taskId":"a\\n"}', "taskId: "),
    "taskId with NUL": (TASK + '"taskId":"a\\u0000"}', "taskId: "),
    "taskId with a star": (TASK + '"taskId":"*"}', "taskId: "),
    "taskId with braces": (TASK + '"taskId":"{a}"}', "taskId: "),
    "taskId in Chinese": (TASK + '"taskId":"任务"}', "taskId: "),
    "taskId too long": (TASK + f'"taskId":"{"i" * 129}"}}', "taskId: "),
    "requestId empty": (TASK + '"requestId":""}', "requestId: "),
    "several things wrong": ('{"content":"","timeout":-1,"retries":"x"}', "retries: input should be a valid integer"),
}


def test_an_invalid_message_becomes_a_dead_letter_with_advice(queue_client: QueueClient) -> None:
    for message, _ in UNREADABLE.values():
        queue_client.push_raw(message)

    letters = queue_client.buried(len(UNREADABLE))
    reasons = {letter["body"].encode(errors="surrogateescape"): letter["reason"] for letter in letters}
    for case, (message, expected) in UNREADABLE.items():
        reason = reasons.get(message if isinstance(message, bytes) else message.encode(), "no letter has its body")
        assert expected.lower() in reason.lower(), case
        assert len(reason) < 2000, case
        assert "pydantic" not in reason, case
    assert queue_client.redis.zcard(queue_client.keys.all_tasks) == 0


ODD_BUT_GOOD: dict[str, dict[str, Any]] = {
    "the longest content": {"type": "PYTHON", "content": "#" * MAX},
    "an id with dots and dashes": {"content": "true", "taskId": "Nightly-2026.11_24"},
    "the longest id": {"content": "true", "taskId": "i" * 128},
    "an id called history": {"content": "true", "taskId": "history"},
    "an id called dead": {"content": "true", "taskId": "dead"},
    "a Chinese name": {"content": "true", "name": "夜间 备份 🌙"},
    "quotes in the content": {"content": "echo '\"%s {a:b} $$'"},
    "retries as a whole number": {"content": "true", "retries": 100},
    "values in other forms": {"content": ["echo", 7], "timeout": "5m", "retries": "2", "env": {"PORT": 8080}},
    "a fraction of a second": {"content": "true", "timeout": 29.5},
    "as many args as may be": {"content": ["true"], "args": ["x"] * MAX_ARGUMENTS},
}


def test_unusual_but_valid_tasks_run(queue_client: QueueClient) -> None:
    queue_client.succeeded(*(queue_client.push(**fields) for fields in ODD_BUT_GOOD.values()))


FAILING: dict[str, tuple[dict[str, Any], Reason, str]] = {
    "an unknown type": ({"type": "FORTRAN"}, Reason.UNKNOWN_TYPE, "only CALL, PYTHON, SHELL"),
    "a command that is not there": ({"content": ["no-such-program"]}, Reason.SPAWN_ERROR, "command not found"),
    "a file that is no program": ({"content": ["/etc/passwd"]}, Reason.SPAWN_ERROR, "not executable"),
    "a directory": ({"content": ["/tmp"]}, Reason.SPAWN_ERROR, "not executable"),
    "a command the shell does not find": ({"content": "no-such-program"}, Reason.EXIT_CODE, "127"),
    "a program the shell can't run": ({"content": "/etc/passwd"}, Reason.EXIT_CODE, "126"),
    "an exit code": ({"content": "exit 3"}, Reason.EXIT_CODE, "exit code 3"),
    "ended by a signal": ({"content": "kill -SEGV $$"}, Reason.SIGNAL, "SIGSEGV"),
    "too long": ({"content": "sleep 60", "timeout": 0.2}, Reason.TIMEOUT, "0.2 s"),
    "a list as a script": ({"type": "PYTHON", "content": ["a"]}, Reason.SPAWN_ERROR, "text of a script"),
    "a script with an error": ({"type": "PYTHON", "content": "x ="}, Reason.EXIT_CODE, "exit code 1"),
    "an argument too long for a program": (
        {"content": ["true"], "args": ["x" * 200_000]},
        Reason.SPAWN_ERROR,
        "put them into a file",
    ),
}


@pytest.mark.parametrize(("fields", "reason", "error"), FAILING.values(), ids=FAILING.keys())
def test_a_task_that_can_not_run_fails_with_a_reason(
    queue_client: QueueClient, fields: dict[str, Any], reason: Reason, error: str
) -> None:
    task = queue_client.ran(**fields)

    assert task.status is Status.FAILED
    assert task.result
    assert task.result.reason is reason
    assert error in task.result.error
    assert task.attempt == 1


def test_a_message_pushed_twice_without_an_id_makes_two_tasks(queue_client: QueueClient) -> None:
    for _ in range(2):
        queue_client.push_raw('{"content":"true"}')
    until(lambda: queue_client.store.counts()[Status.SUCCESS] == 2)


def test_a_message_pushed_twice_with_an_id_makes_one_task(queue_client: QueueClient) -> None:
    task_id = queue_client.push("echo once", name="twice")
    again = {"name": "twice", "content": "echo once", "taskId": task_id}

    queue_client.push_raw(json.dumps(again, indent=2))
    queue_client.succeeded(task_id)
    queue_client.push_raw(json.dumps(again))
    queue_client.works()

    assert queue_client.verbs(task_id) == ["submit", "assign", "start", "report"]
    assert queue_client.dead_letters() == []


def test_an_id_that_another_body_has_is_refused_and_the_first_stays(queue_client: QueueClient) -> None:
    task_id = queue_client.push("echo first")
    queue_client.push("echo second", taskId=task_id)

    (letter,) = queue_client.buried()

    assert letter["reason"] == f"task '{task_id}' exists already with another body"
    assert json.loads(letter["body"])["content"] == "echo second"
    queue_client.succeeded(task_id)
    assert queue_client.log(task_id) == "first\n"


def test_a_request_id_makes_repeats_harmless_and_detects_another_body(queue_client: QueueClient) -> None:
    for content in ("echo one", "echo one", "echo two"):
        queue_client.push_raw(json.dumps({"content": content, "requestId": "order-7"}))

    (letter,) = queue_client.buried()

    assert "exists already with another body" in letter["reason"]
    assert queue_client.redis.zcard(queue_client.keys.all_tasks) == 1


def test_invalid_messages_do_not_delay_valid_ones(queue_client: QueueClient) -> None:
    good = []
    for number in range(10):
        good.append(queue_client.push(f"echo {number}"))
        queue_client.push_raw(f"bad {number}")
    queue_client.succeeded(*good)
    assert [letter["body"] for letter in reversed(queue_client.buried(10))] == [f"bad {number}" for number in range(10)]


@pytest.mark.parametrize("value", ["a text", b"\xff"])
@pytest.mark.long
def test_a_queue_of_the_wrong_type_is_logged_and_waited_for(
    queue_client: QueueClient, value: str | bytes, caplog: pytest.LogCaptureFixture
) -> None:
    # An empty list does not exist in Redis. So it can become any type between two reads of the agent.
    queue_client.redis.set(queue_client.keys.tasks_queue, value)
    until(lambda: "waiting: queue:tasks: another program changed the type of this key" in caplog.text)
    queue_client.redis.delete(queue_client.keys.tasks_queue)
    queue_client.works()
    assert caplog.text.count("waiting: ") == 1


def test_a_dead_letter_list_of_the_wrong_type_is_logged_and_nothing_is_lost(
    queue_client: QueueClient, caplog: pytest.LogCaptureFixture
) -> None:
    dead = queue_client.keys.dead_letters(queue_client.keys.tasks_queue)
    queue_client.redis.set(dead, "a text")
    queue_client.push_raw("bad")
    until(lambda: "waiting: queue:tasks:dead: another program changed the type of this key" in caplog.text)
    good = queue_client.push("true")
    queue_client.redis.delete(dead)
    queue_client.succeeded(good)
    (letter,) = queue_client.buried()
    assert letter["body"] == "bad"


@pytest.mark.long
def test_an_invalid_hash_does_not_delay_other_tasks(queue_client: QueueClient) -> None:
    running = [queue_client.push("sleep 60") for _ in range(4)]
    for task_id in running:
        queue_client.running(task_id)
    corrupt, good = queue_client.push("true"), queue_client.push("true")
    queue_client.reached(good, Status.PENDING)
    queue_client.redis.hset(queue_client.keys.task(corrupt), "timeout", "ten")

    queue_client.store.cancel(running, "person")

    queue_client.succeeded(good)
    until(lambda: queue_client.redis.hget(queue_client.keys.task(corrupt), "status") == "FAILED")
    assert "timeout is 'ten'" in str(queue_client.redis.hget(queue_client.keys.task(corrupt), "error"))
    queue_client.redis.hset(queue_client.keys.task(corrupt), "timeout", "10")
    assert queue_client.ended(corrupt).status is Status.FAILED
    queue_client.store.retry([corrupt], "person")
    queue_client.succeeded(corrupt)
