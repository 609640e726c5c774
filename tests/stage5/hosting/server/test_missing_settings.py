"""A setting that a real server lacks deletes nothing and drops no message, and the advice of each problem works."""

import json
import re
import shutil
import sqlite3
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from typing import Any

import pytest

from dts_tools.lab.until import until
from tests.conftest import OwnRedis
from tests.stage5.automation.notifications.receiver import receiving
from tests.stage5.hosting.server.running import ServerProcess
from tests.support.archives import local_variables
from tests.support.servers import IN_MEMORY

pytestmark = pytest.mark.long

YEAR = 365 * 86_400
LARGE = "head -c 100000 /dev/urandom | base64"


def problem(server: ServerProcess, problem_id: str) -> Any:
    def find() -> Any:
        found = json.loads(server.run("status", "--json").stdout)["problems"]
        return next((one for one in found if one["problemId"] == problem_id), None)

    return until(find, within=60, what=problem_id)


def becomes_clean(server: ServerProcess) -> None:
    until(lambda: not json.loads(server.run("status", "--json").stdout)["problems"], within=60)


def restart(server: ServerProcess, advice: str = "", **variables: str) -> None:
    """Start it again with these variables, and those in the advice."""
    server.stop()
    server.env |= dict(re.findall(r"`(DTS_\w+)=(.*?)`", advice)) | variables
    server.start()


@contextmanager
def servers(folder: Path, url: str, *own: Mapping[str, str]) -> Iterator[list[ServerProcess]]:
    """Yield servers of one store, named s0, s1 and so on. Only the first is started."""
    with ExitStack() as stack:
        found = []
        for number, variables in enumerate(own):
            env = {"DTS_REDIS_URL": url, "DTS_API_DRAIN": "0", "DTS_MANAGER": f"s{number}", **IN_MEMORY, **variables}
            found.append(stack.enter_context(ServerProcess(folder / f"s{number}", env=env)))
        keys = found[0].start().run("server", "keys", "export", "--data", found[0].data).stdout
        for server in found[1:]:
            server.succeeds("server", "keys", "import", "--data", server.data, given=keys)
        yield found


def log_in(server: ServerProcess) -> None:
    server.env |= {"DTS_API_URL": server.url, "DTS_API_TOKEN": server.token}


def sql(server: ServerProcess, statement: str, *values: object) -> list[Any]:
    with closing(sqlite3.connect(server.data / "archive" / "archive.db", timeout=60)) as database, database:
        return [row[0] for row in database.execute(statement, values)]


def test_a_restore_without_the_retention_keeps_the_archive_even_if_nothing_is_remembered(tmp_path: Path) -> None:
    env = {"DTS_ARCHIVE_RETENTION": str(10 * YEAR), "DTS_RETENTION": "1"}
    with ServerProcess(tmp_path / "old", env=env) as old, old.start().client() as client:
        kept, expired = (client.run(LARGE).task_id for _ in range(2))
        until(lambda: old.is_stub(kept) and old.is_stub(expired), within=60)
        old.succeeds("backup", tmp_path / "backup", "--data", old.data)
    with ServerProcess(tmp_path / "new") as server:
        server.succeeds("restore", tmp_path / "backup", "--data", server.data)
        for task_id, years in ((kept, 5), (expired, 11)):
            older = "UPDATE tasks SET created_ms = created_ms - ?, ended_ms = ended_ms - ? WHERE task_id = ?"
            sql(server, older, *[years * YEAR * 1000] * 2, task_id)
        server.start().succeeds("server", "resume", "--data", server.data)
        until(lambda: sql(server, "SELECT task_id FROM tasks") == [kept], within=60)
        assert "for 3650 days" in server.log
        log_in(server)

        with server.store() as store:
            store.redis.delete("settings:remembered")
        restart(server)
        advice = problem(server, "setting-missing:DTS_ARCHIVE_RETENTION")["advice"]
        assert sql(server, "SELECT task_id FROM tasks") == [kept]
        assert "DTS_ARCHIVE_RETENTION is not set" in server.log
        restart(server)
        assert "nothing is deleted until you set DTS_ARCHIVE_RETENTION" in server.log
        restart(server, advice)
        until(lambda: not sql(server, "SELECT task_id FROM tasks"), within=60)
        becomes_clean(server)


def test_each_failure_is_sent_although_two_of_three_servers_lack_the_url(own_redis: OwnRedis, tmp_path: Path) -> None:
    usual = {"DTS_NOTIFY_NETWORKS": "127.0.0.1", **local_variables(tmp_path)}
    with (
        receiving() as receiver,
        servers(tmp_path, own_redis().url, usual | {"DTS_NOTIFY_URL": receiver.url}, usual, usual) as three,
    ):
        first, second, third = three
        for server in (second.start(), third.start(), first):
            with server.client() as client:
                for _ in range(8):
                    client.submit("false")
        until(lambda: len(set(receiver.ids)) == 24, within=60)
        log_in(first)
        third.stop()
        found = problem(first, "setting-differs:DTS_NOTIFY_URL")
        assert found["summary"] == "DTS_NOTIFY_URL is missing on s1, s2, but set on s0."
        until(lambda: "`dts server forget s2`" in problem(first, found["problemId"])["advice"], within=60)
        first.succeeds("server", "forget", "s2", "--data", first.data)
        restart(second, DTS_NOTIFY_URL=receiver.url)
        becomes_clean(first)


def test_messages_wait_for_a_lost_url_and_the_last_one_is_true(tmp_path: Path) -> None:
    env = {"DTS_NOTIFY_NETWORKS": "127.0.0.1", "DTS_PROBLEM_AFTER": "1"}
    with receiving() as receiver, ServerProcess(tmp_path, env=env) as server:
        server.env["DTS_NOTIFY_URL"] = receiver.url
        log_in(server.start())
        del server.env["DTS_NOTIFY_URL"]
        restart(server)
        server.run("submit", "--wait", "false")
        missing = "setting-missing:DTS_NOTIFY_URL"
        until(lambda: server.run("notify", "list").stdout.count("is not set on this server") == 2, within=30)
        assert "notifications-failing" not in server.run("status").stdout

        restart(server, problem(server, missing)["advice"])
        becomes_clean(server)
        until(lambda: f"system.resolved\t{missing}" in server.run("notify", "list").stdout, within=30)

        def events() -> list[str]:
            return [body["type"] for body in receiver.said if body["data"].get("problemId") == missing]

        restart(server, DTS_NOTIFY_URL=receiver.url)
        until(lambda: events() == ["system.problem", "system.resolved"], within=180)
        until(lambda: any(body["type"] == "task.failed" for body in receiver.said), within=180)


@pytest.mark.parametrize("archive_settings", ["sqlite", "postgres"], indirect=True)
def test_another_place_for_files_is_refused_until_they_have_moved(
    own_redis: OwnRedis, tmp_path: Path, archive_settings: Mapping[str, str]
) -> None:
    env, place = {**archive_settings, "DTS_RETENTION": "1"}, archive_settings["DTS_ARCHIVE_FILES"]
    other = {"DTS_ARCHIVE_FILES": f"{place}-2"}
    with servers(tmp_path, own_redis().url, env, env | other) as (first, second), first.client() as client:
        task_id = client.run(LARGE).task_id
        until(lambda: first.is_stub(task_id), within=60)
        restart(second, second.refused())
        log_in(first)
        becomes_clean(first)

        second.stop()
        first.stop()
        first.env |= other
        assert "copy all files" in first.refused()
        if Path(place).is_dir():
            shutil.copytree(place, f"{place}-2")
            first.start()
            assert len(client.log(task_id)) > 100_000
