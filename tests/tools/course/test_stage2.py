"""Right agents and schedulers pass; each typical wrong one is told its own mistake."""

import pytest

from tests.tools.course.conftest import Done
from tests.tools.course.parallel import Check, Demonstration, assert_verdict, shown, solved, wrong

REGISTERED = "def registered() -> bool:"
FOR_EVER = "def registered() -> bool:\n    return zookeeper.ensure_path(node)\n\n\ndef unused() -> bool:"
ONCE = """def registered(done=[]) -> bool:
    if not done and not done.append(1) and not zookeeper.exists(node):
        zookeeper.create(node, ephemeral=True, makepath=True)
    return True


def unused() -> bool:"""
READ = 'live := zookeeper.get_children("/live-agents")'
READ_ONCE = "live := globals().setdefault('known', []) or known.extend(zookeeper.get_children('/live-agents')) or known"
NOBODY = 'live := redis.llen("queue:tasks") and (zookeeper.get_children("/live-agents") or ["nobody"])'
STORE = "store_end([key], [attempt, *(part for field in end.items() for part in field)])"
LOOK_THEN_STORE = "if redis.hget(key, 'attempt') == str(attempt): redis.hset(key, mapping=end)"
TAKE = '["scheduler:term", queue, "queue:tasks"], [term, "RIGHT"]'
TAKE_ALWAYS = '[f"term:{term}", queue, "queue:tasks"], [term, "RIGHT"]'
OWN_LIST = "redis.lindex(own_list, -1)"
ANY_LIST = "(redis.lindex(own_list, -1) or redis.lmove('queue:tasks', own_list, 'RIGHT', 'LEFT'))"
SCAN = """queues = list(redis.scan_iter("queue:agent:*"))
    live = zookeeper.get_children("/live-agents")"""
REMEMBER = """live = zookeeper.get_children("/live-agents")
    queues = globals().setdefault("seen", set())
    queues.update(f"queue:agent:{agent}" for agent in live)"""
DEAD_ONES = 'while queue.removeprefix("queue:agent:") not in live and redis.lmove('
WORK = "while zookeeper.connected:"
WORK_FOR_EVER = """import threading
        def work():
            while True:
                time.sleep(0.05)
                try:
                    take_back(), assign()
                except KazooException:
                    pass
        threading.Thread(target=work).start()
        while zookeeper.connected:"""
TERM = "int(election.node[-10:])"
SAME_ATTEMPT = "redis.call('HGET', KEYS[1], 'attempt') ~= ARGV[1]"
NOT_ENDED = "redis.call('HGET', KEYS[1], 'status') ~= 'RUNNING'"
ELECTED_ONCE = """while True:
            time.sleep(0.05)
            with __import__("contextlib").suppress(KazooException):
                take_back(), assign()
        while False:"""
AS_NUMBERS = "tonumber(redis.call('GET', KEYS[1]) or 0) > tonumber(ARGV[1])"
AS_TEXTS = "(redis.call('GET', KEYS[1]) or '0') > ARGV[1]"
REMOVE = 'redis.lrem(own_list, -1, message.encode(errors="surrogateescape"))'
MISTAKES = [
    ("still takes from the queue", "2.1", 1, OWN_LIST, ANY_LIST, "own"),
    ("registers under another path", "2.1", 1, "/live-agents/", "/agents/", "misplaced"),
    ("needs no scheduler", "2.2", 2, OWN_LIST, ANY_LIST, "own"),
    ("recovers only agents that it saw die", "2.3", 3, SCAN, REMEMBER, "unseen"),
    ("recovers only agents that died in its term", "2.4", 4, SCAN, REMEMBER, "inherited"),
    ("counts its terms in memory", "2.5", 5, TERM, "globals().get('term', 0) + 1", "given"),
    ("compares the status, not the attempt", "2.6", 6, SAME_ATTEMPT, NOT_ENDED, "early"),
    ("ends only the shell", "2.7", 7, "os.killpg(", "os.kill(", "children"),
    ("registers for ever", "2.1", 1, REGISTERED, FOR_EVER, "killed"),
    ("takes its old entry for its own", "2.1", 1, REGISTERED, ONCE, "back"),
    ("reads the agents once", "2.2", 2, READ, READ_ONCE, "later"),
    ("leaves the tasks of the dead", "2.3", 2, "", "", "left"),
    ("takes from living agents", "2.3", 3, DEAD_ONES, "if redis.lmove(", "living"),
    ("does not elect", "2.4", 3, "", "", "one"),
    ("waits behind itself", "2.4", 4, "election.release()", "pass", "blink"),
    ("has no terms", "2.5", 4, "", "", "given"),
    ("takes back without its term", "2.5", 5, TAKE, TAKE_ALWAYS, "refused"),
    ("overwrites the result", "2.6", 5, "", "", "kept"),
    ("compares first, writes then", "2.6", 6, STORE, LOOK_THEN_STORE, "kept"),
    ("waits to be told", "2.7", 6, "", "", "alone"),
    ("removes whichever message is oldest", "2.6", 6, REMOVE, "redis.rpop(own_list)", "removed"),
    ("only asks its command to end", "2.7", 7, "signal.SIGKILL", "signal.SIGTERM", "stubborn"),
    ("compares terms as texts", "2.5", 5, AS_NUMBERS, AS_TEXTS, "reelected"),
]
MORE = [
    ("leads on after its session", "2.4", 4, WORK, ELECTED_ONCE, "expired"),
    ("sends its term only with a task", "2.5", 5, READ, f'redis.llen("queue:tasks") and ({READ})', "announced"),
    ("always stores agent-1", "2.1", 1, '"agent": agent_id', '"agent": "agent-1"', "named"),
    ("ignores the session timeout", "2.1", 1, 'float(os.environ["DTS_SESSION"])', "30", "killed"),
    ("gives tasks to nobody", "2.2", 2, READ, NOBODY, "waited"),
    ("takes the message out of its list", "2.3", 3, OWN_LIST, "redis.rpop(own_list)", "lost"),
    ("never stops leading", "2.4", 4, WORK, WORK_FOR_EVER, "still"),
    ("stores that its command was killed", "2.7", 7, "if not zookeeper.connected:", "if False:", "unstored"),
]
"""Only `python -m benchmarks.course_verdicts` checks these, because they take long to fail."""


@pytest.mark.parametrize("job", solved(2))
def test_our_solution_passes(done: Done, job: Check) -> None:
    assert_verdict(done(job))


@pytest.mark.parametrize(("job", "claim"), wrong(MISTAKES))
@pytest.mark.long
def test_a_wrong_program_is_told_its_mistake(done: Done, job: Check, claim: str) -> None:
    assert_verdict(done(job), claim)


@pytest.mark.parametrize("job", shown(2))
def test_the_damage_of_each_step_can_be_shown(done: Done, job: Demonstration) -> None:
    assert done(job)
