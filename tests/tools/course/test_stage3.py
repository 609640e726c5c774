"""Correct agents and managers pass. For each typical mistake, the checker names it."""

import pytest

from common.domain.messages import MARKER, StatusUpdate
from dts_tools.course.stage3.joins import last_report_number
from tests.tools.course.conftest import Done
from tests.tools.course.parallel import Check, Demonstration, assert_verdict, played, shown, solved, wrong

pytestmark = pytest.mark.long

NOT_MINE = "elif boot != alive or (task_id, int(attempt)) not in sent"
LIVE = 'zookeeper.get_children("/live-agents")'
FROM_THE_START = """, auto_offset_reset="earliest")
consumer.assign([TopicPartition(f"task-dispatch-topic.{agent_id}", 0)])"""
FROM_NOW = """)
consumer.assign([TopicPartition(f"task-dispatch-topic.{agent_id}", 0)])
consumer.position(*consumer.assignment())
boot = type("AnyBoot", (str,), {"__ne__": lambda *_: False})(boot)"""
FIRST_LOOK = """zookeeper.start()
try:"""
IN_BACKGROUND = """zookeeper.start()
def stay_registered(register=registered):
    time.sleep(0.5)
    while True:
        register()
        time.sleep(0.05)
__import__("threading").Thread(target=stay_registered, daemon=True).start()
registered = lambda: True
try:"""
"""The thread is slower than the consumer's first poll, unless Kafka answers late."""
AT_THE_END_FIRST = f"consumer.position(*consumer.assignment())\n{IN_BACKGROUND}"
STORE = """store([f"task:{of['task_id']}"], [of["attempt"], of["agent"], of["boot"], *values])"""
REMEMBER = """ended, key = globals().setdefault("ended", set()), f"task:{of['task_id']}"
        owner = [str(of[name]).encode() for name in ("attempt", "agent", "boot")]
        if key not in ended and redis.hmget(key, "attempt", "agent", "boot") == owner:
            redis.hset(key, mapping=fields)
            ended.update([key] if "result" in update else [])"""
GIVE = "if attempt := give("
# Not for the first task: its dispatch could be early enough to end the agent, before the check looks for this mistake.
SEND_THEN_GIVE = """sent and send(agent, boot, task["taskId"], int(redis.hget(keys[3], "attempt") or 0) + 1)
            if attempt := give("""
READ_THEN_WRITE = """key = f"task:{of['task_id']}"
        *owner, status = (value.decode() for value in redis.hmget(key, "attempt", "agent", "boot", "status"))
        if owner == [str(of["attempt"]), of["agent"], of["boot"]] and status not in ("SUCCESS", "FAILED"):
            redis.hset(key, mapping=fields)"""
WATCH_THEN_WRITE = """key = f"task:{of['task_id']}"
        def write(pipe):
            *owner, status = (value.decode() for value in pipe.hmget(key, "attempt", "agent", "boot", "status"))
            if owner == [str(of["attempt"]), of["agent"], of["boot"]] and status not in ("SUCCESS", "FAILED"):
                pipe.multi()
                pipe.hset(key, mapping=fields)
        redis.transaction(write, key)"""
LENIENT = """errors="replace",
            env=environment,
            check=False,
        )
    except (OSError, ValueError)"""
STRICT = "text=True, env=environment)\n    except OSError"
ACQUIRE = "election.acquire()"
STAND = 'election.node = zookeeper.create("/scheduler/election/n", ephemeral=True, sequence=True, makepath=True)'
SKIP_ENDED = "if status == 'SUCCESS' or status == 'FAILED' then return 0 end"
MISTAKES = [
    ("dies of output that is not UTF-8", "3.1", 1, LENIENT, STRICT, "binary"),
    ("sends all of a huge output", "3.2", 2, "[-30_000:]", "", "huge"),
    ("reads, compares, then writes", "3.3", 3, STORE, READ_THEN_WRITE, "atomic"),
    ("runs each task once, not each attempt", "3.5", 5, '(task["taskId"], task["attempt"])', 'task["taskId"]', "retry"),
    ("has no election", "3.6", 6, ACQUIRE, 'election.node = "1"', "election"),
    ("dies of half a task", "3.6", 6, ":= read(message)", ":= json.loads(message)", "torn"),
    ("assigns a task that has ended", "3.6", 6, SKIP_ENDED, "", "copy"),
    ("keeps failed tasks in the list", "3.6", 6, 'in {"SUCCESS", "FAILED"}', '== "SUCCESS"', "removed"),
    ("begins at the end, and ignores boots", "3.1", 1, FROM_THE_START, FROM_NOW, "old"),
    ("always reports attempt 1", "3.2", 2, '"attempt": task["attempt"]', '"attempt": 1', "sender"),
    ("uses the task as the key", "3.2", 2, ", agent_id.encode())", ', task["taskId"].encode())', "key"),
    ("does not count its messages", "3.2", 2, "next(numbers)", "1", "numbered"),
    ("believes another boot", "3.3", 3, "or task[3] ~= ARGV[3]", "", "boot"),
    ("remembers the ended tasks in memory", "3.3", 3, STORE, REMEMBER, "elsewhere"),
    ("registers before it listens", "3.1", 0, "", "", "first"),
    ("begins at the end, and registers in a thread", "3.1", 0, FIRST_LOOK, IN_BACKGROUND, "first"),
    ("runs what was meant for its earlier life", "3.1", 1, 'dispatch.get("boot") != boot', "False", "old"),
    ("writes instead of reporting", "3.2", 1, "", "", "running"),
    ("sends messages without a key", "3.2", 2, ", agent_id.encode())", ")", "key"),
    (
        "still writes",
        "3.2",
        2,
        "report(task, began=0)",
        "report(task, began=0); redis.hset('task:x', 'a', 1)",
        "writes",
    ),
    ("believes old messages", "3.3", 0, "", "", "late"),
    ("dies of a message that makes no sense", "3.3", 3, "(ValueError, TypeError, KeyError)", "MemoryError", "torn"),
    ("believes strangers", "3.3", 3, "or task[2] ~= ARGV[2] or task[3] ~= ARGV[3]", "", "stranger"),
    ("settles before it writes", "3.4", 3, "", "", "settled"),
    ("counts as alive for long", "3.4", 4, '(os.environ["DTS_SESSION"])', "(45)", "takeover"),
    ("has no lease", "3.5", 2, "", "", "lease"),
    (
        "stops its heart while it works",
        "3.5",
        5,
        "time.sleep(1)",
        "time.sleep(1)\n        while running_tasks:\n            time.sleep(0.1)",
        "busy",
    ),
    ("is unknown to dts", "3.5", 5, '.sadd("agents:known", agent_id)', "", "known"),
    ("leaves a lease of ten minutes", "3.5", 5, "lease, 5000", "lease, 600000", "takeover"),
    ("runs a repeated order", "3.5", 5, "if attempt in started_attempts:", "if False:", "twice"),
    ("sends an order once", "3.6", 6, 'elif status == "SCHEDULED"', "elif False", "sent"),
    ("sends before it stores", "3.6", 6, GIVE, SEND_THEN_GIVE, "first"),
    ("takes a new life for the old one", "3.6", 6, "elif boot != alive", "elif not alive", "again"),
    ("believes older attempts", "3.3", 3, "task[1] ~= ARGV[1] or", "", "older"),
]
MORE = [
    ("fails a task for output that is not UTF-8", "3.2", 2, ' errors="replace",', " text=True,", "binary"),
    ("writes taskId for task_id", "3.2", 2, '"task_id":', '"taskId":', "misspelt"),
    ("stands for election, and does not wait", "3.6", 6, ACQUIRE, STAND, "standby"),
    ("counts characters as bytes", "3.2", 2, "len(done.stdout.encode())", "len(done.stdout)", "log"),
    ("sends no log", "3.2", 2, 'log=result["output"]', 'log=""', "log"),
    ("fails only with a message", "3.2", 2, '"FAILED" if ', '"FAILED" if done.stdout and ', "failed"),
    ("runs one task of a message", "3.1", 1, 'in dispatch["tasks"]', 'in dispatch["tasks"][:1]', "several"),
    ("counts attempts itself", "3.1", 1, 'task["attempt"])', 'redis.hincrby(key, "attempt"))', "result"),
    ("gives no reason", "3.2", 2, '"EXIT_CODE" if done.returncode else None', "None", "reason"),
    ("stores every end as a success", "3.3", 3, 'result["status"]', '"SUCCESS"', "failed"),
    ("stores one update of a message", "3.3", 3, '["updates"]:', '["updates"][:1]:', "several"),
    ("has a group of its own", "3.4", 4, '"managers"', 'os.environ["DTS_AGENT"]', "group"),
    ("never commits", "3.4", 4, "consumer.commit()", "pass", "uncommitted"),
    ("holds tasks for ever", "3.5", 5, "running_tasks.remove(task)", "pass", "current"),
    ("never names its last report", "3.5", 5, "told=told", "told=0", "current"),
    ("keeps ended tasks in the list", "3.6", 6, "redis.lrem(queue, -1, message)", "pass", "removed"),
    ("makes a new attempt of an unsent order", "3.6", 6, "elif boot != alive", NOT_MINE, "resent"),
    ("looks after live agents only", "3.6", 6, 'redis.smembers("agents:known")', LIVE, "unseen"),
]
"""Only `python -m benchmarks.course_verdicts` checks these, because they take long to fail."""


def test_the_markers_of_the_leader_are_not_the_students_reports() -> None:
    sent = [StatusUpdate("agent-1", "boot", 7, ()), StatusUpdate(MARKER + "agent-1", "term", 10, ())]
    assert last_report_number(message.encode() for message in sent) == 7


@pytest.mark.parametrize("job", solved(3))
def test_our_solution_passes(done: Done, job: Check) -> None:
    assert_verdict(done(job))


@pytest.mark.parametrize(("job", "claim"), wrong(MISTAKES))
def test_a_wrong_program_is_told_its_mistake(done: Done, job: Check, claim: str) -> None:
    assert_verdict(done(job), claim)


@pytest.mark.parametrize("job", played([Check("3.1", 2)]))
def test_an_agent_that_only_reports_still_passes_the_step_before(done: Done, job: Check) -> None:
    assert_verdict(done(job))


@pytest.mark.parametrize(
    "job", played([Check("3.1", 1, FIRST_LOOK, IN_BACKGROUND), Check("3.1", 0, FIRST_LOOK, AT_THE_END_FIRST)])
)
def test_an_agent_may_register_in_a_thread_if_it_misses_no_message(done: Done, job: Check) -> None:
    assert_verdict(done(job))


@pytest.mark.parametrize("job", played([Check("3.3", 3, STORE, WATCH_THEN_WRITE)]))
def test_a_manager_may_use_a_transaction_instead_of_a_script(done: Done, job: Check) -> None:
    assert_verdict(done(job))


@pytest.mark.parametrize("job", played([Check("3.4", 3)]))
def test_the_diagram_of_an_early_commit_ends_with_read_commit_and_kill(done: Done, job: Check) -> None:
    assert [event.text.split()[0] for event in done(job).events[-3:]] == ["read", "commit", "kill"]


@pytest.mark.parametrize("job", shown(3))
def test_the_damage_of_each_step_can_be_shown(done: Done, job: Demonstration) -> None:
    assert done(job)
