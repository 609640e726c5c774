"""Right agents pass; each typical wrong one is told its own mistake."""

import shlex
import subprocess
import sys
from contextlib import closing
from itertools import count
from pathlib import Path

import pytest

from dts_tools.course.check_run import CheckRun, push_command
from dts_tools.course.expectations import Expectation
from dts_tools.course.listener import NullListener
from dts_tools.course.servers import Servers
from dts_tools.course.stage1.nonsense import MESSAGES
from dts_tools.course.stage1.take import IDLE
from dts_tools.course.starters import begin
from tests.tools.course.conftest import Done
from tests.tools.course.parallel import Check, Demonstration, assert_verdict, shown, solved, wrong

pytestmark = pytest.mark.long

ENDED = '{"SUCCESS", "FAILED"}'
JOINED = 'stderr=subprocess.STDOUT, errors="replace", check=False\n    )'
ONE_OF_BOTH = "stderr=subprocess.PIPE, text=True, check=False\n    )\n    done.stdout = done.stderr or done.stdout"
DONE = f'    if redis.hget(key, "status") in {ENDED}:\n        return\n'
IN_MEMORY = '    if key in globals().setdefault("seen", set()):\n        return\n    seen.add(key)\n'
BRPOP = 'redis.brpop(["queue:tasks"], timeout=1)'
PEEK = '(newest := redis.lindex("queue:tasks", 0)) and ("", newest)'
RPOP = "redis.rpop(own_list)"
LREM = "redis.lrem(own_list, 1, message)"
COUNT = 'redis.hincrby(key, "attempt", 1)'
WAITS = "output, _ = command.communicate(timeout=limit)"
END_OLD = "os.killpg(int(group), signal.SIGKILL)"
END_LATER = f'run(task["content"], None, 2, key); {END_OLD}'
FAILS = '\n    status = "FAILED" if done.returncode'
APART = "stderr=subprocess.PIPE, text=True, check=False\n    )\n    done.stdout += done.stderr"
BY_CONTENT = '    if not redis.sadd("seen", task["content"]):\n        return\n'
STORE_END = 'redis.hset(key, mapping=run(task["content"], task.get("timeout"), attempt))'
ONE_BY_ONE = 'for field in run(task["content"], task.get("timeout"), attempt).items(): redis.hset(key, *field)'
MISTAKES = [
    ("takes the newest task first", "1.1", 1, "redis.brpop", "redis.blpop", "oldest"),
    ("drops the output at a timeout", "1.5", 5, ', "result": command.communicate()[0]', "", "output"),
    ("stores the status before the result", "1.6", 6, STORE_END, ONE_BY_ONE, "partial"),
    ("writes to tasks:<id>", "1.1", 1, 'f"task:', 'f"tasks:', "misplaced"),
    ("always calls itself agent-1", "1.6", 6, "{os.environ['DTS_AGENT']}", "agent-1", "own"),
    ("judges by stderr", "1.2", 2, JOINED + FAILS, APART + FAILS.replace("returncode", "stderr"), "warned"),
    ("appends stderr to stdout", "1.2", 2, JOINED, APART, "order"),
    ("takes the command as the id", "1.4", 4, DONE, BY_CONTENT, "other"),
    ("ends after one task", "1.1", 1, "while True:", 'while not redis.keys("task:*"):', "again"),
    ("leaves messages in the queue", "1.1", 1, BRPOP, PEEK, "taken"),
    ("throws away stderr", "1.2", 2, "stderr=subprocess.STDOUT", "stderr=subprocess.DEVNULL", "stderr"),
    ("stores only the error message", "1.2", 2, JOINED, ONE_OF_BOTH, "both"),
    ("dies of output that is not UTF-8", "1.2", 2, 'errors="replace"', "text=True", "binary"),
    ("dies of a NUL in a command", "1.3", 3, "(OSError, ValueError)", "OSError", "odd"),
    ("dies of a command that is too long", "1.3", 3, "(OSError, ValueError)", "ValueError", "huge"),
    ("dies of half a message", "1.3", 2, "", "", "next"),
    ("takes an empty message for none", "1.3", 6, "if message is None", "if not message", "next"),
    ("throws invalid messages away", "1.3", 3, 'redis.lpush("queue:tasks:dead"', 'print("queue:tasks:dead"', "kept"),
    ("keeps only the reason", "1.3", 3, ', "body": message', "", "body"),
    ("needs no taskId", "1.3", 3, 'isinstance(task.get("taskId"), str) and ', "", "next"),
    ("remembers ids in memory", "1.4", 4, DONE, IN_MEMORY, "remembered"),
    ("pays several times", "1.4", 3, "", "", "once"),
    ("runs again what failed", "1.4", 4, ENDED, '{"SUCCESS"}', "over"),
    ("has no time limit", "1.5", 4, "", "", "shell"),
    ("ends the shell alone", "1.5", 5, "os.killpg(command.pid, signal.SIGKILL)", "command.kill()", "all"),
    ("has one limit for all", "1.5", 5, "timeout=limit", "timeout=1", "patient"),
    ("reads output after the end", "1.5", 5, WAITS, "command.wait(limit); output = command.stdout.read()", "chatty"),
    ("takes a task out first", "1.6", 5, "", "", "lost"),
    ("counts no attempts", "1.6", 6, 'redis.hincrby(key, "attempt", 1)', "1", "numbers"),
    ("counts from 0", "1.6", 6, COUNT, f"{COUNT} - 1", "numbers"),
    ("repeats what has ended", "1.6", 6, DONE, "", "repeated"),
    ("removes messages by their text", "1.6", 6, RPOP, LREM, "behind"),
    ("forgets the old command", "1.7", 6, "", "", "gone"),
    ("ends the old shell alone", "1.7", 7, END_OLD, END_OLD.replace("killpg", "kill"), "all"),
    ("ends the old command too late", "1.7", 7, END_OLD, END_LATER, "gone"),
]
MORE = [
    ("asks the old shell for its group", "1.7", 7, "int(group)", "os.getpgid(int(group))", "orphan"),
    ("writes exit_code for exitCode", "1.2", 2, '"exitCode"', '"exit_code"', "misspelt"),
    ("stores the first line", "1.1", 1, "done.stdout", "done.stdout.splitlines()[0]", "lines"),
    ("fails only with a message", "1.2", 2, FAILS, f"{FAILS} and done.stdout", "quiet"),
    ("succeeds only with output", "1.2", 2, FAILS, f"{FAILS} or not done.stdout", "quiet"),
    ("takes a signal for a success", "1.2", 2, FAILS, f"{FAILS} > 0", "signal"),
    ("refuses fractions of seconds", "1.3", 3, 'float(task["timeout"])', 'int(str(task["timeout"]))', "valid"),
    ("sends only SIGTERM", "1.5", 5, "SIGKILL", "SIGTERM", "stubborn"),
    ("calls every failure a timeout", "1.5", 5, '"status": status,', '"status": status, "reason": "TIMEOUT",', "other"),
    ("sends the old command only SIGTERM", "1.7", 7, END_OLD, END_OLD.replace("SIGKILL", "SIGTERM"), "gone"),
    ("dies if the old command is gone", "1.7", 7, "suppress(ProcessLookupError)", "suppress()", "vanished"),
    ("says nothing while a task runs", "1.2", 1, "", "", "running"),
    ("drops what was begun", "1.6", 6, f'"status") in {ENDED}', '"status")', "lost"),
    ("stores the output as Python prints bytes", "1.1", 1, "done.stdout", "str(done.stdout.encode())", "stored"),
    ("takes every end for a success", "1.2", 2, '"FAILED" if done.returncode else ', "", "failed"),
    ("dies of bytes that are no text", "1.3", 3, ', encoding_errors="replace"', "", "next"),
    ("dies of half a character", "1.3", 3, '(task["taskId"] + task["content"]).encode()', "", "odd"),
    ("dies of a huge timeout", "1.3", 7, "<= 1_000_000", "> 0", "odd"),
    ("dies of deeply nested JSON", "1.3", 3, ", RecursionError", "", "huge"),
    ("counts attempts elsewhere", "1.6", 6, COUNT, 'redis.incr(f"{key}:count")', "attempt"),
    ("never empties its list", "1.6", 6, RPOP, 'redis.blmove("queue:tasks", own_list, 1, "RIGHT", "RIGHT")', "removed"),
]
"""Wrong programs that prove nothing else. Only `python -m benchmarks.course_verdicts` checks them."""


@pytest.mark.parametrize("job", solved(1))
def test_our_solution_passes(done: Done, job: Check) -> None:
    assert_verdict(done(job))


@pytest.mark.parametrize(("job", "claim"), wrong(MISTAKES))
def test_a_wrong_agent_is_told_its_mistake(done: Done, job: Check, claim: str) -> None:
    assert_verdict(done(job), claim)


def test_a_step_refuses_the_solution_of_the_step_before_and_passes_its_own(redis_only: Servers, tmp_path: Path) -> None:
    mistake = Check("1.2", 1).run(redis_only, tmp_path).wrong
    assert mistake
    assert (mistake.claim, mistake.seen) == ("running", "")
    assert_verdict(Check("1.2", 2).run(redis_only, tmp_path))


@pytest.mark.parametrize("raw", [*MESSAGES, b"it's 100% \\n\n", "你好".encode()], ids=repr)
def test_a_printed_push_sends_the_same_bytes(raw: bytes) -> None:
    # With -x, redis-cli reads its last argument from its input.
    command = push_command("list", raw).replace("redis-cli -x LPUSH list", "cat")
    command = command.replace("redis-cli LPUSH list", "printf %s")
    assert subprocess.run(["sh", "-c", command], capture_output=True, check=True).stdout == raw


def test_the_first_program_waits_for_its_first_task(redis_only: Servers, tmp_path: Path) -> None:
    begin("python", tmp_path)
    with closing(CheckRun(redis_only, {"agent": f"{shlex.quote(sys.executable)} agent.py"}, tmp_path)) as trial:
        trial.start()
        trial.wait(IDLE)
        trial.await_(trial.runs(trial.push(trial.task("late", "true")), 1))


def test_what_was_right_for_a_moment_counts(redis_only: Servers, tmp_path: Path) -> None:
    looks = count(1)
    third_alone = Expectation("3", lambda: ((look := next(looks)) == 3, str(look)))
    assert CheckRun(redis_only, {}, tmp_path, NullListener()).await_(third_alone) == "3"


@pytest.mark.parametrize("job", shown(1))
def test_the_damage_of_each_step_can_be_shown(done: Done, job: Demonstration) -> None:
    assert done(job)
