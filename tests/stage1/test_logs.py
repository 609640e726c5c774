"""Logs: one event per line, no content or output of tasks, and no control characters."""

import io
import logging
import re
from collections.abc import Iterator

import pytest

from common.process import logs
from dts_tools.lab.until import until
from tests.conftest import OwnRedis
from tests.stage1.conftest import StartAgent
from tests.support.queue_client import QueueClient
from tests.support.servers import RedisProcess

EVENT = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z (DEBUG|INFO|WARNING|ERROR) dts[.\w]* .+")


@pytest.fixture
def written(monkeypatch: pytest.MonkeyPatch) -> Iterator[io.StringIO]:
    """Return the text written to stderr."""
    root = logging.getLogger()
    before, level = root.handlers[:], root.level
    stderr = io.StringIO()
    monkeypatch.setattr("sys.stderr", stderr)
    root.handlers.clear()
    logs.to_stderr("info")
    yield stderr
    root.handlers[:] = before
    root.setLevel(level)


def test_an_event_is_one_line_with_its_fields(written: io.StringIO) -> None:
    logging.getLogger("dts.agent").info("ended %s", "SUCCESS", extra={"task_id": "t-1", "attempt": 2})
    line = written.getvalue()
    assert EVENT.fullmatch(line.removesuffix("\n"))
    assert line.endswith("Z INFO dts.agent ended SUCCESS task_id=t-1 attempt=2\n")


def test_control_characters_are_escaped(written: io.StringIO) -> None:
    logging.getLogger("dts.agent").warning(
        "said: %s", "a\nb\r\x1b[2J\0\x9b\u2028\u202e\ud800", extra={"task_id": "\x1b]0;title\a"}
    )
    assert written.getvalue().endswith(
        "said: a\\nb\\r\\x1b[2J\\x00\\x9b\\u2028\\u202e\\ud800 task_id=\\x1b]0;title\\x07\n"
    )


def test_a_stack_trace_is_indented_below_its_event(written: io.StringIO) -> None:
    try:
        raise ValueError("red \x1b[31m\nand a second line")
    except ValueError:
        logging.getLogger("dts.agent").exception("step failed")
    event, *stack = written.getvalue().splitlines()
    assert event.endswith("ERROR dts.agent step failed")
    assert all(line.startswith("    ") for line in stack)
    assert stack[-2:] == ["    ValueError: red \\x1b[31m", "    and a second line"]


def test_events_below_the_log_level_are_not_written(written: io.StringIO) -> None:
    logging.getLogger("dts.agent").debug("too much")
    assert written.getvalue() == ""


@pytest.mark.long
def test_an_agent_logs_each_event_in_a_line_and_nothing_of_its_tasks(
    server: RedisProcess, real_client: QueueClient, agents: StartAgent
) -> None:
    agent = agents(server.url, executors='{"RAISING":"tests.stage1.custom_executors:Raising"}').ready()
    real_client.push("echo s3cret-content; printf '\\033[31m s3cret-output'", name="s3cret-name")
    real_client.push("echo s3cret-content; exit 3", env={"A": "s3cret-env"})
    real_client.push(["s3cret-program"])
    real_client.push(type="RAISING")
    real_client.push_raw('{"content":"s3cret-content","\\u001b[31mred":1}')
    real_client.buried()
    until(lambda: agent.log.count(" ended ") == 4)
    agent.term()
    assert agent.exit_code() == 0

    lines = [line for line in agent.log.splitlines() if not line.startswith("    ")]
    assert all(EVENT.fullmatch(line) for line in lines)
    assert "s3cret" not in agent.log
    assert "\x1b" not in agent.log
    assert len([line for line in lines if " started task_id=" in line]) == 4
    assert len([line for line in lines if re.search(r" ended SUCCESS task_id=\S+ attempt=1$", line)]) == 1
    assert len([line for line in lines if re.search(r" ended FAILED \(EXIT_CODE\) task_id=\S+ attempt=1$", line)]) == 1
    assert lines[-1].endswith(" INFO dts.agent stopped agent=agent-1")


@pytest.mark.long
def test_normal_waiting_is_not_logged(own_redis: OwnRedis, agents: StartAgent) -> None:
    server = own_redis()
    real_client = QueueClient(server.client())
    agent = agents(server.url, log_level="debug").ready()
    real_client.works()
    # Two threads write these lines, each after its change was stored.
    agent.says(" submitted from queue:tasks")
    agent.says(" reported: SUCCESS ")
    events = agent.log
    looks = _looks(real_client)
    until(lambda: _looks(real_client) >= looks + 3)
    assert agent.log == events


def _looks(real_client: QueueClient) -> int:
    """Return how often agents have checked for ready tasks."""
    return int(real_client.redis.info("commandstats")["cmdstat_brpop"]["calls"])
