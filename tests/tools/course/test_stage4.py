"""Correct APIs pass. For each typical mistake, the checker names it."""

import pytest

from tests.tools.course.conftest import Done
from tests.tools.course.parallel import Check, Demonstration, assert_verdict, played, shown, solved, wrong

FIRST = 'not redis.set(f"request:{request}", task_id, nx=True)'
LOOK = '(redis.get(f"request:{request}") or not redis.set(f"request:{request}", task_id))'
PUSH = 'redis.lpush("queue:tasks", json.dumps({"taskId": task_id, "type": "SHELL", **task}))'
LATER = f'__import__("threading").Timer(0.3 if task["content"] == "echo new" else 0, lambda: {PUSH}).start()'
"""Its first message after the restart is very late, which must not be taken for an id that was used twice."""
COUNTER = 'str(next(globals().setdefault("ids", iter(range(99)))))'
IN_MEMORY = 'globals().setdefault(request, task_id) != task_id or not redis.set(f"request:{request}", task_id)'
SEEN_BEFORE = "int(globals().setdefault(request, task_id) != task_id)"
DIRECT = 'return 201, __import__("redis").from_url(os.environ["DTS_REDIS_URL"]).lpush("queue:tasks", "{}")'
ONCE = 'globals().setdefault("known", found)'
NAMED = 'task.setdefault("requestId", uuid.uuid4().hex)'
STORE = 'redis.hset(f"task:{task_id}", "status", "PENDING")'
BY_HAND = """redis.lpush("queue:tasks", '{"taskId":"%s","type":"SHELL","content":"%s"}' % (task_id, task["content"]))"""
ID_FIRST = f'not redis.exists(f"task:{{task_id}}") and {FIRST}'
MISTAKES = [
    ("queues no type", "4.1", 1, '"type": "SHELL", ', "", "typed"),
    ("refuses 0 retries", "4.2", 2, "value >= 0", "value > 0", "valid"),
    ("checks only the start of an id", "4.2", 2, "re.fullmatch", "re.match", "refused"),
    ("answers first", "4.1", 0, "", "", "early"),
    ("accepts without Redis", "4.1", 1, "status, body = 503", "status, body = 201", "lied"),
    ("waits a minute for Redis", "4.1", 1, "status, body = 503", '__import__("time").sleep(60); _ = 503', "waits"),
    ("blames itself", "4.2", 1, "", "", "blamed"),
    ("ignores what it does not know", "4.2", 2, "task.keys() - RULES.keys()", "()", "refused"),
    ("takes an id twice", "4.2", 2, "if not redis.hsetnx(", "if redis.hsetnx(", "good"),
    ("looks first, writes then", "4.3", 3, FIRST, LOOK, "one"),
    ("notes the request before the task", "4.4", 3, "", "", "stored"),
    ("queues after its answer", "4.1", 1, PUSH, LATER, "kept"),
    ("counts ids in memory", "4.1", 1, "uuid.uuid4().hex", COUNTER, "fresh"),
    ("resets the task that has the id", "4.2", 2, "redis.hsetnx(", "redis.hset(", "running"),
    ("keeps requests in memory", "4.3", 3, FIRST, IN_MEMORY, "one"),
    ("knows a repeated request only in memory", "4.4", 4, "int(bool(request))", SEEN_BEFORE, "never"),
    ("calls no service", "4.5", 5, 'return call("submit", json.dumps(task))', DIRECT, "direct"),
    ("tries one provider", "4.5", 5, "random.sample(found, len(found))", "sorted(found)[:1]", "failover"),
    ("repeats a call without an id", "4.6", 5, "", "", "twice"),
    ("names only calls without a taskId", "4.6", 6, NAMED, f'"taskId" in task or {NAMED}', "conflict"),
    ("makes up a taskId instead of a requestId", "4.6", 6, NAMED, NAMED.replace("request", "task"), "conflict"),
    ("queues before it stores", "4.1", 1, f"{STORE}\n    {PUSH}", f"{PUSH}; {STORE}", "overwritten"),
    ("writes its JSON by hand", "4.1", 1, PUSH, BY_HAND, "quoted"),
    ("finds no task without Redis", "4.1", 1, "= 503", '= 404 if self.command == "GET" else 503', "unreadable"),
    ("looks at the taskId before the requestId", "4.3", 3, FIRST, ID_FIRST, "conflict"),
    ("takes its old node for its own", "4.5", 5, "time.sleep(0.5)", "return", "back"),
]
MORE = [
    ("takes half a retry", "4.2", 2, "type(value) is int", "type(value) in (int, float)", "refused"),
    ("takes true for a number", "4.2", 2, "type(value) is int", "isinstance(value, int)", "refused"),
    ("takes a negative timeout", "4.2", 2, "value > 0", "value != 0", "refused"),
    ("compares a text with 0", "4.2", 2, "type(value) in (int, float) and ", "", "blamed"),
    ("refuses a dot in an id", "4.2", 2, ".-]*", "-]*", "valid"),
    ("takes any requestId", "4.2", 2, 'isinstance(value, str) and value, "a text"', 'True, "a text"', "refused"),
    ("answers 400 to everything", "4.2", 2, "Refused(422", "Refused(400", "refused"),
    ("queues no command", "4.1", 1, ", **task}", "}", "queued"),
    ("drops the retries", "4.2", 2, ", **task}))", ', "content": task["content"]}))', "passed_on"),
    ("stores nothing", "4.4", 4, "store(keys, [task_id, message, int(bool(request))])", "task_id", "there"),
    ("does not register", "4.5", 5, "Thread(target=stay_registered, daemon=True).start()", "", "unlisted"),
    ("registers for ever", "4.5", 5, "ephemeral=True, ", "", "ephemeral"),
    ("keeps the first providers", "4.5", 5, "random.sample(found, len(found))", ONCE, "failover"),
    ("waits for ever", "4.6", 6, '"sync_request_timeout": 3', '"sync_request_timeout": None', "hangs"),
    ("takes the command as the id", "4.6", 6, NAMED, 'task.setdefault("requestId", task["content"])', "other"),
]
"""Wrong programs that only `python -m benchmarks.course_verdicts` checks."""
WITH_SERVICE = played(Check(f"4.{number}", 6) for number in range(1, 5))


@pytest.mark.parametrize("job", solved(4))
def test_our_solution_passes(done: Done, job: Check) -> None:
    assert_verdict(done(job))


@pytest.mark.parametrize("job", WITH_SERVICE)
@pytest.mark.long
def test_an_api_with_a_service_still_passes_the_steps_before(done: Done, job: Check) -> None:
    assert_verdict(done(job))


@pytest.mark.parametrize(("job", "claim"), wrong(MISTAKES))
@pytest.mark.long
def test_a_wrong_program_is_told_its_mistake(done: Done, job: Check, claim: str) -> None:
    assert_verdict(done(job), claim)


@pytest.mark.parametrize("job", shown(4))
def test_the_damage_of_each_step_can_be_shown(done: Done, job: Demonstration) -> None:
    assert done(job)
