"""`dts doctor`: its output and exit codes."""

import contextlib
import io
import json
import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner, Result
from redis import Redis
from redis.exceptions import ResponseError

from common.store.keys import Keys
from common.store.leases import Leases
from common.store.tasks import TaskStore
from dts_tools.cli.connection import Backend
from dts_tools.cli.root import root
from dts_tools.cli.views import doctor as doctor_view
from dts_tools.doctor.report import Report
from dts_tools.doctor.verdicts import bad
from dts_tools.output import console
from dts_tools.output.exit_codes import ExitCode
from tests.conftest import OwnRedis
from tests.support.servers import USUAL, RedisProcess
from tests.support.task_driver import TaskDriver
from tests.tools.doctor.conftest import DoctorHarness, NoWaitClock

pytestmark = pytest.mark.long

Doctor = Callable[..., Result]
EVIL = "\x1b[31mevil"


@pytest.fixture(autouse=True)
def _nothing_from_outside(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    for name in ("DTS_REDIS_URL", "DTS_NAMESPACE", "DTS_EXECUTORS", "NO_COLOR"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("DTS_HOME", str(tmp_path / "home"))
    monkeypatch.setenv("COLUMNS", "100")
    monkeypatch.setenv("TERM", "xterm-256color")


@pytest.fixture
def redis(shared_servers: Callable[[str], RedisProcess]) -> Redis:
    """A real Redis, because the fake one has no INFO."""
    server = shared_servers(USUAL)
    server.empty()
    client = server.client()
    TaskDriver(TaskStore(client), Leases(client, Keys())).submit(task_id="pending")
    return client


@pytest.fixture
def doctor(redis: Redis) -> Doctor:
    """Runs `dts doctor …` on that Redis."""
    place = Backend(TaskStore(redis, Keys()), redis, NoWaitClock())
    return lambda *words: CliRunner().invoke(root, ["doctor", *words], obj=place, prog_name="dts")


def rows(result: Result) -> dict[str, list[str]]:
    """Return the rows by check and subject."""
    split = [line.split("\t") for line in result.stdout.splitlines()]
    assert {len(row) for row in split} == {5}
    return {f"{check} {subject}".strip(): [verdict, *rest] for verdict, check, subject, *rest in split}


def lose(redis: Redis) -> None:
    redis.zrem("queue:pending", "pending")


def test_without_problems_it_ends_with_0(doctor: Doctor) -> None:
    result = doctor()
    assert result.exit_code == ExitCode.OK
    report = rows(result)
    assert {row[0] for row in report.values()} <= {"ok", "warn"}
    assert report["agents"][:2] == ["ok", "an agent is running: agent-1"]
    assert report["histories"][1].endswith("(1 of 1 tasks read)")
    assert {"settings", "python", "cgroups", "redis", "eviction", "clock", "queues", "foreign keys"} <= report.keys()


def test_with_only_warnings_it_ends_with_0(doctor: Doctor, redis: Redis) -> None:
    redis.set("somebody's", "x")
    result = doctor()
    assert (result.exit_code, rows(result)["foreign keys *"][0]) == (ExitCode.OK, "warn")


def test_a_store_that_is_not_migrated_is_neither_judged_nor_repaired(doctor: Doctor, redis: Redis) -> None:
    redis.set("leader:epoch", "7")
    lose(redis)
    result = doctor("--repair")
    report = rows(result)
    assert (result.exit_code, report["redis"][0]) == (ExitCode.USAGE, "ok")
    assert "the format of an earlier release" in result.stdout
    assert not redis.exists("queue:pending")


def test_a_problem_ends_with_1_until_it_is_repaired(doctor: Doctor, redis: Redis) -> None:
    lose(redis)
    result = doctor()
    assert result.exit_code == ExitCode.FAILED
    verdict, seen, advice = rows(result)["queues pending"]
    assert (verdict, seen) == ("bad", "PENDING, but in no queue")
    assert advice.startswith("`dts doctor --repair` corrects them to match the task's hash; ")
    result = doctor("--repair")
    assert result.exit_code == ExitCode.OK
    assert rows(result)["queues pending"] == ["repaired", "PENDING, but in no queue", "put into queue:pending"]
    assert (doctor("--repair").exit_code, rows(doctor())["queues"][0]) == (ExitCode.OK, "ok")


def test_a_problem_that_can_not_be_repaired_ends_with_1(doctor: Doctor, redis: Redis) -> None:
    lose(redis)
    redis.rpush("task:nobody:history", "{}")
    result = doctor("--repair")
    assert result.exit_code == ExitCode.FAILED
    report = rows(result)
    assert report["queues pending"][0] == "repaired"
    assert report["leftovers task:nobody:history"][0] == "bad"
    assert "--repair" not in report["leftovers task:nobody:history"][2]


def test_json_prints_one_document(doctor: Doctor, redis: Redis) -> None:
    lose(redis)
    redis.zadd("tasks:FAILED", {EVIL: redis.time()[0] * 1000})
    result = doctor("--json")
    report = json.loads(result.stdout)
    assert (result.exit_code, report["verdict"], report["tasksLookedAt"], report["tasksRead"]) == (
        ExitCode.FAILED,
        "bad",
        1,
        1,
    )
    assert {check["section"] for check in report["checks"]} == {"machine", "redis", "processes", "store"}
    assert all((check["advice"] is None) == (check["verdict"] == "ok") for check in report["checks"])
    assert {(one["check"], one["subject"], one["repaired"]) for one in report["findings"]} == {
        ("queues", "pending", None),
        ("ghosts", EVIL, None),
    }
    repaired = json.loads(doctor("--json", "--repair").stdout)
    assert {one["verdict"] for one in repaired["findings"]} == {"repaired"}
    assert repaired["verdict"] in ("ok", "warn")


def test_control_characters_in_names_are_escaped(doctor: Doctor, redis: Redis) -> None:
    redis.zadd("tasks:FAILED", {EVIL: redis.time()[0] * 1000})
    redis.set(EVIL, "x")
    for result in (doctor(), doctor("--json"), doctor("--repair")):
        assert "\x1b" not in result.stdout
    assert r"\x1b[31mevil" in doctor().stdout


def test_a_terminal_shows_tables_and_advice(redis: Redis) -> None:
    lose(redis)
    redis.zadd("queue:pending", {f"{EVIL}{number}": 1 for number in range(doctor_view.SHOWN + 3)})
    examination = DoctorHarness(redis, Keys()).examine()
    screen = shown(Report(machine=[bad("home", "no directory", "set DTS_HOME")], examination=examination))
    assert screen.index("This machine") < screen.index("home") < screen.index("Redis") < screen.index("Stored data")
    assert "… and 4 more: --json lists them" in screen
    assert r"\x1b[31mevil" in screen
    assert EVIL not in screen
    assert "23 found: " in screen
    assert "`dts doctor --repair` corrects them" in screen
    assert max(len(line) for line in plain(screen).splitlines()) <= 100


def test_on_a_terminal_a_common_reason_for_failed_checks_is_shown_once() -> None:
    screen = plain(shown(Report(machine=[bad("home", "no directory", "set DTS_HOME")], why="no server is named")))
    assert screen.count("no server is named") == 3
    assert screen.count("unknown") == 0
    for name in ("eviction", "indexes", "dead letters"):
        assert name in screen


def test_in_a_pipe_a_long_reason_is_shown_once_in_each_section(capsys: pytest.CaptureFixture[str]) -> None:
    why = "long" * 30
    doctor_view.show(Report(why=why))
    assert capsys.readouterr().out.count(why) == 3


def test_without_the_brokers_of_the_server_no_scheduler_is_said_to_be_missing(doctor: Doctor, redis: Redis) -> None:
    redis.set("scheduler:epoch", 1)
    assert rows(doctor())["scheduler"][0] == "bad"
    redis.hset("server:brokers", "*", "ZooKeeper at /dts and Kafka")
    report = rows(doctor())
    assert report["scheduler"][0] == "unknown"
    assert "ZooKeeper at /dts" in report["brokers"][1]


def shown(report: Report) -> str:
    class Terminal(io.StringIO):
        def isatty(self) -> bool:
            return True

    with contextlib.redirect_stdout(Terminal()) as screen:
        assert console.on_terminal()
        doctor_view.show(report)
    return screen.getvalue()


def plain(screen: str) -> str:
    return re.sub(r"\x1b\[[0-9;]*m", "", screen)


def alone(*words: str) -> Result:
    return CliRunner().invoke(root, ["doctor", *words], prog_name="dts")


@pytest.mark.parametrize("words", [[], ["--redis-url", "redis://127.0.0.1:1/0"]])
def test_without_a_server_only_the_machine_is_checked(words: list[str]) -> None:
    result = alone(*words)
    assert result.exit_code == ExitCode.USAGE
    report = rows(result)
    assert report["python"][0] == "ok"
    assert {report[name][0] for name in ("redis", "clock", "queues", "leases")} == {"unknown"}


def test_an_invalid_setting_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DTS_SLOTS", "many")
    result = alone()
    assert result.exit_code == ExitCode.FAILED
    verdict, seen, _ = rows(result)["settings"]
    assert verdict == "bad"
    assert "DTS_SLOTS" in seen


def test_an_invalid_url_is_reported() -> None:
    result = alone("--redis-url", "http://secret@x")
    assert (result.exit_code, rows(result)["settings"][0], rows(result)["python"][0]) == (ExitCode.FAILED, "bad", "ok")
    assert "secret" not in result.stdout


def test_a_server_with_eviction_is_a_problem(own_redis: OwnRedis) -> None:
    server = own_redis("--maxmemory-policy", "allkeys-lru")
    result = alone("--redis-url", server.url)
    assert (result.exit_code, rows(result)["eviction"][0]) == (ExitCode.FAILED, "bad")


def test_if_the_server_becomes_unavailable_the_remaining_checks_are_unknown(
    doctor: Doctor, redis: Redis, monkeypatch: pytest.MonkeyPatch
) -> None:
    lose(redis)

    def gone(*_: Any, **__: Any) -> None:
        raise ConnectionError("gone")

    monkeypatch.setattr(Redis, "zscan", gone)
    report = rows(doctor())
    assert report["queues pending"][0] == "bad"
    assert report["ghosts"][:2] == ["unknown", "Redis is unavailable: gone"]


def test_missing_permissions_are_reported(doctor: Doctor, monkeypatch: pytest.MonkeyPatch) -> None:
    def refused(*_: Any, **__: Any) -> None:
        raise ResponseError("NOPERM this user may not run the 'scan' command")

    monkeypatch.setattr(Redis, "scan", refused)
    result = doctor()
    assert (result.exit_code, rows(result)["queues"][0]) == (ExitCode.USAGE, "unknown")
    assert "NOPERM" in rows(result)["indexes"][1]
