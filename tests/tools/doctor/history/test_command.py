"""`dts doctor --history`: its output and exit codes for correct and incorrect stores."""

import json
from collections.abc import Callable
from pathlib import Path

import pytest
from click.testing import CliRunner, Result
from redis import Redis

from common.domain.status import Status
from common.store.keys import Keys
from common.store.leases import Leases
from common.store.tasks import TaskStore
from dts_tools.cli.connection import Backend
from dts_tools.cli.root import root
from dts_tools.cli.views import histories as histories_view
from dts_tools.output import console
from dts_tools.output.exit_codes import ExitCode
from tests.support.task_driver import TaskDriver
from tests.tools.doctor.conftest import NoWaitClock

pytestmark = pytest.mark.long

Doctor = Callable[..., Result]


@pytest.fixture
def doctor(redis: Redis, keys: Keys, driver: TaskDriver, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Doctor:
    """Runs it on a store with one completed task."""
    assert driver.store.keys is keys
    for name in ("DTS_REDIS_URL", "DTS_NAMESPACE", "NO_COLOR"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("DTS_HOME", str(tmp_path / "home"))
    place = Backend(TaskStore(redis, keys), redis, NoWaitClock())
    return lambda *words: CliRunner().invoke(root, ["doctor", "--history", *words], obj=place, prog_name="dts")


@pytest.fixture
def driver(redis: Redis, keys: Keys) -> TaskDriver:
    driver = TaskDriver(TaskStore(redis, keys), Leases(redis, keys))
    driver.reach(Status.SUCCESS, task_id="done", request_id="r")
    return driver


def rows(result: Result) -> dict[str, list[str]]:
    split = [line.split("\t") for line in result.stdout.splitlines()]
    return {name: [verdict, *rest] for verdict, name, *rest in split}


def test_a_correct_store_ends_with_0_and_names_unchecked_invariants(doctor: Doctor, driver: TaskDriver) -> None:
    result = doctor()
    assert result.exit_code == ExitCode.OK, result.output
    report = rows(result)
    assert report["I3"] == ["ok", "", "", "every change of status is allowed, and starts from the status before it"]
    assert report["I6"][:3] == ["unchecked", "", "needs --journal"]
    assert report["I1"][:3] == ["unchecked", "", "needs --client-log"]
    assert report["I9"][:3] == ["ok", "", "in part; the rest needs --journal"]
    assert report["I15"][0] == "ok"
    driver.running(task_id="busy")
    assert rows(doctor())["I15"][:3] == ["unchecked", "", "needs a system at rest"]


def test_with_all_records_everything_is_checked(doctor: Doctor, tmp_path: Path) -> None:
    (tmp_path / "journal").write_text("start done 1 7 1.0\nend done 1 7 2.0\n")
    (tmp_path / "calls").write_text('{"op": "submit", "requestId": "r", "taskId": "done", "outcome": "ok"}\n')
    result = doctor("--journal", str(tmp_path / "journal"), "--client-log", str(tmp_path / "calls"), "--json")
    assert result.exit_code == ExitCode.OK, result.output
    report = json.loads(result.stdout)
    assert {one["verdict"] for one in report["invariants"]} == {"ok"}
    assert (report["verdict"], report["tasks"], report["violations"]) == ("ok", 1, [])


def test_a_violation_ends_with_1_and_shows_its_evidence(
    doctor: Doctor, redis: Redis, keys: Keys, tmp_path: Path
) -> None:
    (tmp_path / "journal").write_text("start done 1 7 1.0\nstart done 1 8 1.5\nend done 1 8 2.0\n")
    redis.rpop(keys.history("done"))
    result = doctor("--journal", str(tmp_path), "--json")
    assert result.exit_code == ExitCode.FAILED
    report = json.loads(result.stdout)
    assert {one["invariant"] for one in report["violations"]} == {"I3", "I6"}
    (twice,) = [one for one in report["violations"] if one["invariant"] == "I6"]
    assert (twice["taskId"], twice["seen"], len(twice["evidence"])) == ("done", "attempt 1 was started 2 times", 2)
    assert rows(doctor())["I3"][:2] == ["bad", "done"]


def test_a_missing_task_that_was_confirmed_to_a_client_is_found(doctor: Doctor, tmp_path: Path) -> None:
    now = 4_000_000_000
    (tmp_path / "calls").write_text(f'{{"op": "submit", "taskId": "lost", "outcome": "ok", "until": {now}}}\n')
    result = doctor("--client-log", str(tmp_path / "calls"))
    assert (result.exit_code, rows(result)["I1"][:2]) == (ExitCode.FAILED, ["bad", "lost"])


def test_an_unreadable_record_ends_with_2(doctor: Doctor, tmp_path: Path) -> None:
    (tmp_path / "journal").write_text("once upon a time\n")
    result = doctor("--journal", str(tmp_path))
    assert result.exit_code == ExitCode.USAGE
    assert "line 1: 'once upon a time' is not a line of a journal" in result.stderr


@pytest.mark.parametrize("words", [["--repair"], ["--all"]])
def test_options_that_can_not_be_combined_are_refused(doctor: Doctor, words: list[str]) -> None:
    assert doctor(*words).exit_code == ExitCode.USAGE


def test_record_options_without_history_are_refused(tmp_path: Path) -> None:
    result = CliRunner().invoke(root, ["doctor", "--journal", str(tmp_path)])
    assert result.exit_code == ExitCode.USAGE
    assert "--client-log need --history" in result.output


def test_a_terminal_shows_a_table_and_each_violation(
    doctor: Doctor, redis: Redis, keys: Keys, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(histories_view, "on_terminal", lambda: True)
    monkeypatch.setattr(console, "on_terminal", lambda: True)
    redis.rpush(keys.history("done"), redis.lindex(keys.history("done"), -1) or "")
    result = doctor()
    assert "not checked" in result.output
    assert "I4 done: report after SUCCESS" in result.output
    assert "violations in 1 tasks" in result.output
