"""After a mistake, the course draws what the student's programs did."""

import socket
import struct
from contextlib import closing
from io import StringIO
from pathlib import Path

import pytest
from rich.console import Console

from dts_tools.course.servers import Servers
from dts_tools.course.tasks import JournaledTask
from dts_tools.course.terminal.page import StepPage, diagram
from dts_tools.course.trace import REDIS, Trace
from dts_tools.course.zookeeper_proxy import ZooKeeperProxy
from tests.tools.course.parallel import Check

pytestmark = pytest.mark.long


@pytest.mark.timed
def test_a_failed_step_shows_that_the_command_began_without_a_write(redis_only: Servers, tmp_path: Path) -> None:
    verdict, page = Check("1.2", 1).run(redis_only, tmp_path), StringIO()
    StepPage(Console(file=page, width=80), verdict.lesson, "en").wrong(verdict)
    assert [event.text.split()[0] for event in verdict.events] == ["python", "LPUSH", "BRPOP", "begin"]
    assert "│◀─────●     │  BRPOP queue:tasks 1 → queue:tasks {slow-" in page.getvalue()


def test_a_loop_takes_one_line_and_a_fault_follows_the_command_that_caused_it() -> None:
    trace = Trace()
    for _ in range(50):
        trace.redis("agent-1", ["GET", "\x1b[2J"], b"$1\r\n7\r\n", False, 0.1)
    trace.did("kill -9 $(agent-1)", ["agent-1"])
    trace.redis("agent-1", ["INCR", "n"], b":8\r\n", True, 0.2)
    assert list(diagram(trace.last(""), 80, "lost"))[1:] == [
        "   │◀─────●    50 × GET \\x1b[2J → 7",
        "   │◀╌╌╌╌╌●    (lost) INCR n → 8",
        "   │      ✱    kill -9 $(agent-1)",
    ]


def test_other_tasks_do_not_push_out_the_one_that_failed(tmp_path: Path) -> None:
    trace = Trace()
    for number in range(10, 40):
        trace.follow(JournaledTask(f"t{number}", "true", tmp_path / "journal"))
        trace.add("agent-1", REDIS, f"DEL t{number}")
    assert [event.text for event in trace.last("t10 is lost")] == ["DEL t10"]


def test_only_the_set_up_of_the_task_that_failed_is_drawn(tmp_path: Path) -> None:
    trace = Trace()
    for number in range(10, 20):
        trace.follow(JournaledTask(f"t{number}", "true", tmp_path / "journal"))
        trace.did(f"redis-cli LPUSH queue torn-{number}", [])
        trace.did(f"redis-cli LPUSH queue t{number}", [])
    assert [event.text for event in trace.last("t19 is lost")] == ["LPUSH queue torn-19", "LPUSH queue t19"]


def test_the_set_up_takes_one_line_and_reads_and_commits_are_drawn(tmp_path: Path) -> None:
    trace = Trace()
    for number in range(10):
        trace.follow(JournaledTask(f"t{number}", "true", tmp_path / "journal"))
        trace.did(f"redis-cli HSET task:t{number} attempt 1", [])
    trace.produced("manager", "offset 0: t0, t1")
    for program in ("agent-1", "manager-1", "manager-1"):
        trace.infer_read(program, ["HGETALL", "task:t0"])
    trace.committed(1)
    assert [(event.source, event.target, event.count, event.text) for event in trace.last("")] == [
        ("dts", "Redis", 10, "HSET task:t0…t9 attempt 1"),
        ("dts", "Kafka", 1, "offset 0: t0, t1"),
        ("Kafka", "manager-1", 1, "read offset 0: t0, t1"),
        ("manager-1", "Kafka", 1, "commit offset 1"),
    ]


def test_changes_in_zookeeper_are_reported_and_all_bytes_pass() -> None:
    # The first request opens the session, and the second one reads.
    sent = b"".join(struct.pack(">iiii2s", 14, 0, operation, 2, b"/a") for operation in (1, 4, 1, 2))
    reported: list[str] = []
    with (
        socket.create_server(("127.0.0.1", 0)) as server,
        closing(ZooKeeperProxy(server.getsockname()[1], 0, lambda: False, reported.append)) as proxy,
        socket.create_connection(("127.0.0.1", proxy.port)) as client,
        server.accept()[0] as accepted,
    ):
        for part in (sent[:40], sent[40:]):
            client.sendall(part)
            assert accepted.recv(len(part), socket.MSG_WAITALL) == part
    assert reported == ["create /a", "delete /a"]
