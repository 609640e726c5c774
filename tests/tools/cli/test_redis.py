"""`dts redis`: connects by the settings, and prints answers as plain text."""

import json

import pytest
from click.testing import CliRunner, Result
from redis import Redis

from dts_tools.cli.root import root
from dts_tools.output.exit_codes import ExitCode
from tests.support.servers import SharedDatabase


@pytest.fixture
def url(redis_at: SharedDatabase, monkeypatch: pytest.MonkeyPatch) -> str:
    monkeypatch.setenv("DTS_REDIS_URL", redis_at.url)
    return redis_at.url


def dts(*words: str) -> Result:
    return CliRunner().invoke(root, ["redis", *words], prog_name="dts")


@pytest.mark.usefixtures("url")
def test_an_answer_has_one_value_per_line(redis: Redis) -> None:
    redis.rpush("tasks:dead", "one", "two\x1b[2J")
    redis.hset("task:a", mapping={"status": "FAILED", "attempt": "3"})
    assert dts("ping").stdout == "PONG\n"
    assert dts("LRANGE", "tasks:dead", "0", "-1").stdout == "one\ntwo\\x1b[2J\n"
    assert dts("HMGET", "task:a", "status", "none").stdout == "FAILED\n\n"
    assert json.loads(dts("--json", "HGETALL", "task:a").stdout) == {"status": "FAILED", "attempt": "3"}
    assert dts("DEL", "tasks:dead").stdout == "1\n"
    assert "\nused_memory_human:" in dts("INFO", "memory").stdout


@pytest.mark.usefixtures("url")
def test_errors_of_redis_are_printed() -> None:
    refused = dts("NONSENSE")
    assert refused.exit_code == ExitCode.REFUSED
    assert "unknown command" in refused.stderr
    assert dts("SUBSCRIBE", "x").exit_code == ExitCode.USAGE
