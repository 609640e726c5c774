"""`dts verify` checks a running system: claims are true, false, or can't be checked."""

import json
import re
import subprocess

import pytest
from redis import Redis

from common.redis_client.connect import connect
from common.store.keys import Keys
from dts_tools.demo.engine.names import ScenarioNames
from dts_tools.demo.engine.probe import SystemSize
from dts_tools.demo.engine.scenario import Scenario
from dts_tools.demo.engine.snapshot import MemberSnapshot, SystemSnapshot
from dts_tools.demo.engine.task_processes import task_processes
from dts_tools.demo.terminal.verifier import _resize, _size_of
from dts_tools.lab.home import Home
from dts_tools.lab.until import until
from stage2_zk.scenario import SCENARIO as STAGE_2
from stage5_ops.scenario import SCENARIO as STAGE_5
from tests.conftest import OwnRedis
from tests.tools.demo.terminal.conftest import Dts
from tests.tools.demo.terminal.imposter import Imposter

pytestmark = pytest.mark.long

HARMLESS = 15
"""The number of claims that can be checked without a failure."""


def test_all_claims_are_true_on_a_running_stage_and_show_their_values(running: Dts) -> None:
    ended = running("verify", "1")
    assert ended.returncode == 0, ended.stdout + ended.stderr
    assert len(re.findall("^  ✓ ", ended.stdout, re.MULTILINE)) == HARMLESS
    assert f"{HARMLESS} of {HARMLESS} claims are true" in ended.stdout
    assert re.search(r"^  \$ dts redis LPUSH queue:tasks '\{\"taskId\":\"verify-", ended.stdout, re.MULTILINE)
    assert re.search(
        r"^      \$ dts redis HMGET task:verify-\w+-hello status exitCode\n"
        r"      actual    status=SUCCESS  exitCode=0$",
        ended.stdout,
        re.MULTILINE,
    )


def test_the_document_has_each_claim_with_its_values_and_what_was_left_behind(running: Dts) -> None:
    with _redis(running) as redis:
        redis.lpush("queue:tasks", '{"taskId":"mine","content":"echo hi"}')
        until(lambda: redis.hget("task:mine", "status") == "SUCCESS")
        tasks, letters = redis.zrange("tasks:all", 0, -1), redis.llen("queue:tasks:dead")
        ended = running("verify", "1", "--json")
        assert ended.returncode == 0, ended.stdout + ended.stderr
        document = json.loads(ended.stdout)
        left = document["leftBehind"]
        assert sorted(redis.zrange("tasks:all", 0, -1)) == sorted([*tasks, *left["tasks"]])
        assert left["deadLetters"] == redis.llen("queue:tasks:dead") - letters == 2
        assert all(task.startswith("verify-") for task in left["tasks"])
    assert document["verdict"] == "held"
    assert (document["held"], document["broken"], document["unknown"]) == (HARMLESS, 0, 0)
    claim = next(claim for claim in document["claims"] if claim["id"] == "push.succeeds")
    assert claim["verdict"] == "held"
    assert claim["expected"] == claim["got"] == {"status": "SUCCESS", "exitCode": "0"}
    assert claim["asked"][0].startswith("dts redis ")
    assert "HMGET task:verify-" in claim["command"]


def test_a_false_claim_shows_both_values_and_the_others_are_still_checked(own_redis: OwnRedis, dts: Dts) -> None:
    server = own_redis()
    with Imposter(server.url):
        ended = dts("verify", "1", "--redis-url", server.url, "--within", "0.5")
    assert ended.returncode == 1, ended.stdout + ended.stderr
    # The only claim of the third step. Others come after a claim that is true only if the imposter is quick.
    assert re.search(r"✗ The script added .*\n.*\n +expected  status=SUCCESS .*\n +actual  ", ended.stdout)


@pytest.mark.parametrize("as_json", [False, True])
def test_without_a_stage_nothing_can_be_checked(dts: Dts, as_json: bool) -> None:
    ended = dts("verify", "1", *(["--json"] if as_json else []))
    assert ended.returncode == 2
    assert "can't check" in ended.stderr
    if as_json:
        assert json.loads(ended.stdout)["verdict"] == "unknown"
    else:
        assert ended.stdout == ""


def test_nothing_can_be_checked_without_a_free_slot_an_agent_the_stage_or_redis(up: Dts, own_redis: OwnRedis) -> None:
    def refused(*options: str) -> subprocess.CompletedProcess[str]:
        ended = up("verify", "1", *options)
        assert (ended.returncode, "✗" in ended.stdout) == (2, False), ended.stdout
        return ended

    for _ in range(2):
        assert up("submit", "sleep 600").returncode == 0
    until(lambda: len({one.task_id for one in task_processes(up.home)}) == 2, what="both tasks to run")
    assert "all 2 slots are used" in refused("--within", "1").stdout
    state = Home(up.home).run / "state.json"
    state.write_text(state.read_text().replace('"stage": 1,', '"stage": 2,'))
    assert "stage 2" in refused().stderr
    state.write_text(state.read_text().replace('"stage": 2,', '"stage": 1,'))
    up("fault", "kill", "agent-1")
    assert "agent-1 is dead" in refused().stderr
    assert "no agent is live" in refused("--redis-url", own_redis().url).stderr
    up("fault", "stop", "redis")
    assert "Redis is unavailable" in refused().stderr


@pytest.mark.parametrize("number", ["3", "4"])
def test_verify_and_status_work_on_a_stage_of_another_size(dts: Dts, number: str) -> None:
    sizes = ("--agents=1", "--schedulers=1", "--managers=1")
    assert dts("up", number, "-d", *sizes, DTS_LEASE="60", DTS_SESSION="60").returncode == 0
    try:
        ended = dts("verify", number, "--within", "60")
        assert ended.returncode == 0, ended.stdout + ended.stderr
        status = dts("status")
        assert status.returncode == 2
        assert "`dts ps` shows its processes" in status.stderr
        assert "dts server" not in status.stdout + status.stderr
    finally:
        dts("down")


@pytest.mark.parametrize(
    ("scenario", "expected"),
    [
        (STAGE_2, {"agents": 4, "schedulers": 1, "shared": [1, 1, 1], "turns": [1, 1, 2, 2], "home": [1]}),
        (STAGE_5, {"all": 9, "targets": 9}),
    ],
)
def test_claims_expect_the_size_of_the_system(scenario: Scenario, expected: dict[str, object]) -> None:
    size = SystemSize({"agent": 4, "scheduler": 1, "manager": 3}, processes=9)
    claims = [claim for beat in scenario.harmless for claim in _resize(beat, size).claims]
    assert {claim.id: claim.probe.expect for claim in claims if claim.id in expected} == expected


def test_a_dead_agent_is_expected_but_a_stopped_one_is_not() -> None:
    members = [MemberSnapshot(state, "agent", 0, state) for state in ("running", "dead", "frozen", "stopped")]
    size = _size_of(SystemSnapshot(ScenarioNames(Keys()), members=members))
    assert size.roles == {"agent": 3, "scheduler": 1, "manager": 1}


def test_an_unknown_stage_is_answered_with_the_existing_ones(dts: Dts) -> None:
    ended = dts("verify", "7")
    assert ended.returncode == 2
    assert "1 (a task pushed into Redis runs)" in ended.stderr


def _redis(dts: Dts) -> Redis:
    address = dts("env", "--json")
    return connect(json.loads(address.stdout)["DTS_REDIS_URL"])
