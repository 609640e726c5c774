"""`dts look` shows the system without changing it."""

import json
import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from redis import Redis

from common.redis_client.connect import connect
from dts_tools.demo.engine.task_processes import task_processes
from dts_tools.lab.until import until
from tests.tools.demo.terminal.conftest import Dts
from tests.tools.demo.terminal.screen import Screen

HOSTILE = "\x1b[2J\x07[bold red]gotcha[/]\u202e\n"


@pytest.fixture
def redis(running: Dts) -> Iterator[Redis]:
    with connect(json.loads(running("env", "--json").stdout)["DTS_REDIS_URL"]) as client:
        yield client
        # The agent continues, so its lease stays.
        client.delete(*[key for key in client.scan_iter() if key != "agent:agent-1"])


@pytest.mark.long
def test_a_snapshot_shows_all_panels_with_their_commands(running: Dts, redis: Redis) -> None:
    _run(redis, "hello", "echo hi")
    redis.lpush("queue:tasks", "no task at all")
    until(lambda: redis.llen("queue:tasks:dead"))
    ended = running("look")
    assert ended.returncode == 0, ended.stderr
    assert "\x1b" not in ended.stdout
    lines = ended.stdout.splitlines()
    assert lines[0] == "# counts\tSUCCESS 1"
    assert re.match(r"# tasks\tdts redis ZRANGE tasks:all 0 7 REV ; dts redis HGETALL task:hello", lines[1])
    assert lines[2] == "hello\tPENDING → SCHEDULED → RUNNING → SUCCESS\t1\treport by agent-1\thi"
    assert re.search(r"^# queues\t.*LRANGE queue:tasks 0 -1", ended.stdout, re.MULTILINE)
    assert re.search(r"^queue:tasks:dead\t1\tnot JSON.* ← no task at all$", ended.stdout, re.MULTILINE)
    assert re.search(r"^# agents\tdts redis HGETALL agent:agent-1", ended.stdout, re.MULTILINE)
    assert re.search(r"^agent-1\theld\t0\t2\t\d+\t\w{26}\t[\d.]+ s$", ended.stdout, re.MULTILINE)
    assert re.search(r"^# processes\tdts ps", ended.stdout, re.MULTILINE)
    assert re.search(r"^redis\trunning\t\d+$", ended.stdout, re.MULTILINE)


@pytest.mark.long
def test_looking_changes_nothing(running: Dts, redis: Redis) -> None:
    _run(redis, "hello", "echo hi")
    until(lambda: not redis.exists("queue:tasks:held:agent-1"), what="the pushed message to be acknowledged")
    before = _all(redis)
    assert running("look").returncode == 0
    assert running("look", "--json").returncode == 0
    assert _all(redis) == before


@pytest.mark.long
def test_the_json_document_has_the_same_data(running: Dts, redis: Redis) -> None:
    _run(redis, "hello", "echo hi")
    redis.lpush("queue:tasks", '{"taskId":"long","content":"exec sleep 600"}')
    # The status is stored before the process starts.
    until(lambda: [one.name for one in task_processes(running.home)] == ["sleep"])
    document = json.loads(running("look", "--json").stdout)
    assert document["counts"]["SUCCESS"] == 1
    assert [task["taskId"] for task in document["tasks"]] == ["long", "hello"]
    assert document["tasks"][1]["history"][-1]["by"] == "agent-1"
    assert document["queues"]["queue:tasks"] == {"length": 0, "first": []}
    assert document["agents"][0]["held"] is True
    assert {member["name"]: member["state"] for member in document["members"]} == {
        "redis": "running",
        "agent-1": "running",
    }
    assert [(process["taskId"], process["attempt"]) for process in document["taskProcesses"]] == [("long", 1)]
    running("cancel", "long")
    until(lambda: redis.hget("task:long", "status") == "CANCELLED")


@pytest.mark.long
@pytest.mark.parametrize("args", [("look",), ("look", "--json")], ids=["plain", "json"])
def test_control_characters_in_output_are_escaped(running: Dts, redis: Redis, args: tuple[str, ...]) -> None:
    _print_hostile(redis)
    ended = running(*args)
    assert ended.returncode == 0
    assert not set(ended.stdout) & {"\x1b", "\x07", "\u202e"}


@pytest.mark.long
def test_on_a_terminal_changes_are_shown_live_and_q_quits(running: Dts, redis: Redis, tmp_path: Path) -> None:
    gate = tmp_path / "go"
    with Screen(["look"], running.environment(), size=(50, 140)) as screen:
        screen.shows("q or Ctrl-C: quit")
        redis.lpush(
            "queue:tasks", json.dumps({"taskId": "slow", "content": f"until [ -e {gate} ]; do sleep 0.05; done"})
        )
        screen.shows("PENDING → SCHEDULED → RUNNING ")
        screen.shows("start by agent-1")
        gate.touch()
        screen.shows("PENDING → SCHEDULED → RUNNING → SUCCESS")
        screen.shows("report by agent-1")
        _print_hostile(redis)
        screen.shows(r"\x1b[2J\x07[bold red]gotcha[/]\u202e")
        screen.press("q")
        assert screen.ends() == 0


@pytest.mark.long
def test_an_outage_fails_a_snapshot_and_on_a_terminal_the_view_continues_afterwards(up: Dts) -> None:
    with Screen(["look"], up.environment(), size=(50, 140)) as screen:
        screen.shows("queue:tasks")
        up("fault", "stop", "redis")
        screen.shows("Redis is unavailable")
        snapshot = up("look", "--once")
        assert (snapshot.returncode, "Redis is unavailable" in snapshot.stderr) == (5, True)
        up("fault", "start", "redis")
        screen.shows("queue:tasks")
        screen.interrupt()
        assert screen.ends() == 0


@pytest.mark.long
def test_a_terminal_does_not_give_a_fault_away_but_scripts_can_read_it(up: Dts) -> None:
    up("fault", "kill", "agent-1")
    with Screen(["look", "--once"], up.environment(), size=(50, 140)) as screen:
        screen.shows("ps axeww")
        assert screen.ends() == 0
    assert not re.search(r"agent-1.*dead", screen.raw)
    assert "agent-1\tdead" in up("look").stdout
    assert [member["state"] for member in json.loads(up("look", "--json").stdout)["members"]] == ["running", "dead"]


@pytest.mark.long
def test_without_a_stage_it_says_how_to_start_one(dts: Dts) -> None:
    ended = dts("look")
    assert ended.returncode == 5
    assert "dts up 1 -d" in ended.stderr


def _run(redis: Redis, task_id: str, content: str) -> None:
    redis.lpush("queue:tasks", json.dumps({"taskId": task_id, "content": content}))
    until(lambda: redis.hget(f"task:{task_id}", "status") == "SUCCESS", what=f"{task_id} to succeed")


def _print_hostile(redis: Redis) -> None:
    script = f"import sys; sys.stdout.write({HOSTILE!r})"
    redis.lpush("queue:tasks", json.dumps({"taskId": "bad", "type": "PYTHON", "content": script}))
    until(lambda: redis.hget("task:bad", "status") == "SUCCESS", what="some output")


def _all(redis: Redis) -> dict[str, object]:
    # All keys with their values, without those that the agent writes when it renews its lease.
    renewed = {"agent:agent-1", "agents:seen"}
    return {key: redis.dump(key) for key in map(str, redis.scan_iter()) if key not in renewed}
