"""The smallest agent meets the requirements of the first stage."""

import json

import pytest
from redis import Redis

from stage1_mvp.tiny_agent import QUEUE, work


@pytest.mark.parametrize(
    ("content", "end"),
    [
        ("echo hi", {"status": "SUCCESS", "exitCode": "0", "result": "hi\n"}),
        ("echo no >&2; exit 3", {"status": "FAILED", "exitCode": "3", "result": "no\n"}),
    ],
)
def test_a_pushed_task_runs_and_its_hash_has_the_result(redis: Redis, content: str, end: dict[str, str]) -> None:
    redis.lpush(QUEUE, json.dumps({"taskId": "one", "content": content}))
    work(redis)
    assert redis.hgetall("task:one") == {"content": content, **end}


@pytest.mark.parametrize("content", ["echo \0", "\ud800", 5, None, ["echo", "hi"]], ids=ascii)
def test_a_command_that_cannot_run_fails_its_task(redis: Redis, content: object) -> None:
    redis.lpush(QUEUE, json.dumps({"taskId": "one", "content": content}))
    work(redis)
    assert redis.hget("task:one", "status") == "FAILED"
