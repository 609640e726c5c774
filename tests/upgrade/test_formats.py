"""Data of each earlier format opens whole, also if the migration is killed at each of its steps."""

import json
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from common.features.upgrades.formats import FORMAT
from dts_client import Client
from dts_tools.lab.ports import LOOPBACK, free_ports
from dts_tools.lab.until import until
from stage5_ops.migrations.catalog import MIGRATIONS
from tests.conftest import OwnRedis
from tests.stage5.hosting.server.running import ServerProcess
from tests.stage5.roles import WITHIN, roles
from tests.upgrade.conftest import SETTINGS, SourceOf

pytestmark = pytest.mark.long

KILLS = ("migration-done", "migration-recorded") * len(MIGRATIONS)
"""The crash points in the order in which one start after another reaches them."""


def kill_at_each_step(start_and_die: Callable[[], None], folder: Path) -> None:
    """`folder` is the one in which the process starts, and finds its crash point (tests/stage5/preloaded.py)."""
    failpoint = folder / "failpoint"
    for number, point in enumerate(KILLS):
        reached = folder / f"killed-{number}"
        failpoint.write_text(f"{point}:kill:{reached}")
        start_and_die()
        assert reached.exists(), f"start {number} has not reached {point}"
    failpoint.unlink()


@pytest.mark.parametrize("release", ["0.1.0", "0.2.0"], ids=["format 1", "format 2"])
def test_a_store(release: str, own_redis: OwnRedis, source_of: SourceOf, tmp_path: Path) -> None:
    server, members = own_redis(), ("manager-1", "scheduler-1", "api-1", "agent-1")
    with roles(tmp_path, SETTINGS | {"DTS_REDIS_URL": server.url}) as system:
        system.start(*members, source=source_of(release))
        until(lambda: system.ask("POST", "/tasks", {"taskId": "ended", "content": "echo old"})[0] == 201, WITHIN)
        until(lambda: system.ended_well("ended"), WITHIN)
        system.stop("agent-1")
        assert system.ask("POST", "/tasks", {"taskId": "waiting", "content": "echo new"})[0] == 201
        before = system.ask("GET", "/tasks/ended")[1]
        for name in members[:-1]:
            system.stop(name)

        def start_and_die() -> None:
            system.start("manager-1", logs="migrating to format")
            system.wait("manager-1")
            server.client().delete("store:migration")

        kill_at_each_step(start_and_die, tmp_path)
        system.start(*members)
        assert before.items() <= system.ask("GET", "/tasks/ended")[1].items()
        until(lambda: system.ended_well("waiting"), WITHIN)
        assert [system.dts("logs", task_id).stdout for task_id in ("ended", "waiting")] == ["old\n", "new\n"]
        assert system.dts("doctor", "--history").returncode == 0


def fill(server: ServerProcess, *, has_jobs: bool) -> None:
    """It sends plain requests, because today's client needs a server of its own release."""
    with server.client() as client:
        ask = client._http.ask
        ask("POST", "/api/v1/tasks", {"taskId": "ended", "content": "echo old"})
        ask("PUT", "/api/v1/schedules/yearly", {"cron": "0 0 1 1 *", "task": {"content": "true"}})
        if has_jobs:
            ask("PUT", "/api/v1/jobs/report", {"task": {"content": "echo report"}})
            ask("POST", "/api/v1/jobs/report/runs", {})
        until(lambda: {task["status"] for task in ask("GET", "/api/v1/tasks")["tasks"]} == {"SUCCESS"}, within=60)
        ask("POST", "/api/v1/tasks", {"taskId": "delayed", "content": "echo later", "delay": 86_400})


def read(client: Client, *, has_jobs: bool) -> dict[str, Any]:
    """Return what a user sees of that."""
    ask = client._http.ask
    return {
        "tasks": sorted((task["taskId"], task["status"]) for task in ask("GET", "/api/v1/tasks")["tasks"]),
        "result": ask("GET", "/api/v1/tasks/ended")["result"],
        "schedules": [(one["scheduleId"], one["cron"]) for one in ask("GET", "/api/v1/schedules")["schedules"]],
        "jobs": [(job["jobId"], job["revision"]) for job in ask("GET", "/api/v1/jobs")["jobs"]] if has_jobs else [],
    }


@pytest.mark.parametrize(
    ("commit", "directory_format", "backup_format"),
    [("74263486", 1, 1), ("2290c4e7", 2, 2), ("54757a54", 3, 2), ("3e6e104b", 4, 3)],
)
def test_a_data_directory_and_its_backup(
    commit: str, directory_format: int, backup_format: int, source_of: SourceOf, tmp_path: Path
) -> None:
    file, has_jobs = tmp_path / "old.backup", directory_format > 1
    with ServerProcess(tmp_path / "home", env={"PYTHONPATH": str(source_of(commit))}) as server:
        fill(server.start(), has_jobs=has_jobs)
        if directory_format == 3:
            server.stop()
            server.start("--private-address", f"{LOOPBACK}:{next(iter(free_ports()))}")
        if directory_format == 4:
            server.succeeds("login", server.url, "--token-file", server.data / "admin-token")
            server.succeeds("project", "add", "shop")
        until(lambda: json.loads((server.data / "server.json").read_text())["format"] == directory_format, within=60)
        with server.client() as client:
            before = read(client, has_jobs=has_jobs)
        server.succeeds("backup", file, "--data", server.data, "--with-keys")
        assert f"dts-backup {backup_format} ".encode() in file.read_bytes()
        server.stop()

        del server.env["PYTHONPATH"]
        kill_at_each_step(partial(_start_server_and_die, server), server.home)
        with server.start().client() as client:
            assert read(client, has_jobs=has_jobs) == before
            assert client.wait(client.submit("true").task_id, 60).status == "SUCCESS"
        with server.store() as store:
            assert store.redis.hgetall("store:format") == {"number": str(FORMAT)}
        (saved,) = server.data.glob("*.backup")
        assert f"dts-backup {backup_format} ".encode() in saved.read_bytes(), "it is from before the first kill"

    with ServerProcess(tmp_path / "elsewhere") as restored:
        restored.succeeds("restore", file, "--data", restored.data)
        restored.succeeds("server", "resume", "--data", restored.data)
        with restored.start().client() as client:
            assert read(client, has_jobs=has_jobs) == before
        assert "migrat" not in restored.log


def _start_server_and_die(server: ServerProcess) -> None:
    assert "the migration of the store was ended by signal 9" in server.refused()
    # The next start would wait until the lock has expired.
    with server.store() as store:
        store.redis.delete("store:migration")
