"""The headline of a mistake names the wrong key to which a program has written."""

from pathlib import Path

import pytest

from dts_tools.course.check_run import CheckRun
from dts_tools.course.expectations import Expectation
from dts_tools.course.servers import Servers
from dts_tools.course.student_programs import CheckFailed


@pytest.fixture
def trial(redis_only: Servers, tmp_path: Path) -> CheckRun:
    redis_only.empty()
    return CheckRun(redis_only, {}, tmp_path)


def mistake(trial: CheckRun, expectation: Expectation) -> CheckFailed:
    with pytest.raises(CheckFailed) as failed:
        trial.expect("stored", expectation, within=0)
    return failed.value


@pytest.mark.parametrize("pattern", ["tasks:ID", "ID", "task:{task_id}", "task:hello-3f2a", "results"])
def test_a_hash_under_another_key_is_shown(trial: CheckRun, pattern: str) -> None:
    task = trial.push(trial.task("hello", "echo hi"))
    key = pattern.replace("ID", task.id)
    trial.redis.hset(key, "status", "SUCCESS")
    found = mistake(trial, trial.fields(task, status="SUCCESS"))
    assert (found.claim, found.seen) == ("misplaced", f"{key}: status=SUCCESS")
    assert found.values == {"found": key, "wanted": task.key}


def test_other_tasks_and_a_programs_own_keys_are_not_blamed(trial: CheckRun) -> None:
    earlier = trial.push(trial.task("earlier", "true"))
    task = trial.push(trial.task("hello", "true"))
    trial.redis.hset(earlier.key, "status", "SUCCESS")
    trial.redis.hset(f"lock:{task.id}", "holder", "agent-1")
    trial.redis.hset(b"lock:\xff", "holder", "agent-1")
    assert mistake(trial, trial.fields(task, status="SUCCESS")).claim == "stored"


def test_a_string_in_the_place_of_a_hash_is_named(trial: CheckRun) -> None:
    task = trial.task("hello", "true")
    trial.redis.set(task.key, '{"status": "SUCCESS"}')
    found = mistake(trial, trial.fields(task, status="SUCCESS"))
    assert (found.claim, found.values) == ("wrong_type", {"key": task.key, "found": "string", "wanted": "hash"})


@pytest.mark.parametrize(("key", "claim"), [("queue:dead", "misplaced"), ("queue:tasks", "stored"), ("log", "stored")])
def test_only_a_similar_list_that_no_step_asks_for_is_blamed(trial: CheckRun, key: str, claim: str) -> None:
    trial.redis.lpush(key, "{}")
    assert mistake(trial, trial.length("queue:tasks:dead", 1)).claim == claim
