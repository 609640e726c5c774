"""A server that is alone on an external Redis keeps an archive in its data directory."""

import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from tempfile import mkdtemp

import pytest

from common.redis_client.connect import connect
from common.store.tasks import TaskStore
from dts_client import Client, Status
from dts_tools.lab.until import until
from stage5_ops.base.data_directory import DataDirectory
from stage5_ops.hosting.server.shared_keys import SharedKeys
from stage5_ops.system.problems.servers_store import ExpectedServer, ExpectedServers
from tests.conftest import OwnRedis
from tests.stage5.hosting.server.running import ServerProcess
from tests.support.archives import local_variables
from tests.support.servers import IN_MEMORY, ON_DISK

pytestmark = pytest.mark.long
REPORT = 'echo 42 > "${TASK_ARTIFACTS:-.}/report"'


@pytest.fixture
def first(own_redis: OwnRedis, tmp_path: Path) -> Iterator[ServerProcess]:
    env = {"DTS_REDIS_URL": own_redis(*ON_DISK).url, "DTS_API_DRAIN": "0", "DTS_RETENTION": "1"}
    with ServerProcess(tmp_path / "first", env=env) as server:
        yield server


@pytest.fixture
def second(first: ServerProcess, tmp_path: Path) -> Iterator[ServerProcess]:
    """It has the same settings and keys."""
    with ServerProcess(tmp_path / "second", env=first.env) as server:
        for data in (first.data, server.data):
            DataDirectory(data).create()
        keys = SharedKeys(first.data / "keys")
        keys.create_missing()
        SharedKeys(server.data / "keys").replace(keys.read())
        yield server


def write_report(server: ServerProcess) -> None:
    with server.client() as client:
        assert client.run(REPORT, task_id="report").status is Status.SUCCESS
    assert report(server, server.token) == "42\n"
    until(lambda: server.is_stub("report"), within=60)


def report(server: ServerProcess, token: str) -> str:
    with Client(server.url, token) as client:
        (file,) = client.download_artifacts("report", mkdtemp(dir=server.home))
    return Path(file).read_text()


def test_a_second_server_is_refused_until_the_archive_has_moved(
    first: ServerProcess, second: ServerProcess, tmp_path: Path
) -> None:
    write_report(first.start())
    assert "first move the archive" in second.refused()
    second.env |= local_variables(tmp_path / "shared")
    assert "first move the archive" in second.refused()

    first.stop()
    first.env |= local_variables(tmp_path / "shared")
    first.start()
    assert report(second.start(), first.token) == "42\n"


def test_of_two_servers_that_start_at_once_one_gets_the_archive(first: ServerProcess, second: ServerProcess) -> None:
    first.launch()
    second.launch()
    refused = until(lambda: next((server for server in (first, second) if server.errors), None), within=60)
    assert "first move the archive" in refused.errors
    write_report((second if refused is first else first).wait_until_ready())


def test_a_server_with_a_fresh_directory_is_refused_and_can_follow_the_advice(
    first: ServerProcess, second: ServerProcess
) -> None:
    write_report(first.start())
    first.stop()
    error = second.refused()
    assert f"is in {first.data}" in error
    for command in re.findall("`(dts (?:archive|server) .+?)`", error):
        subprocess.run(command, shell=True, env=second.env, check=True)
    with second.start().client() as client:
        assert client.run(REPORT).status is Status.SUCCESS


def test_several_servers_have_no_archive_and_a_task_that_leaves_files_fails(first: ServerProcess) -> None:
    del first.env["DTS_RETENTION"]
    with connect(first.env["DTS_REDIS_URL"]) as redis:
        ExpectedServers(TaskStore(redis)).add("another directory", ExpectedServer("stopped-for-the-upgrade", ""))
    with first.start().client() as client:
        task_id = client.submit(REPORT).task_id
        until(lambda: client.task(task_id).status is Status.FAILED, within=60)
        assert "the server has no archive" in client.task(task_id).result.error
        assert client.run("true").status is Status.SUCCESS
    assert not (first.data / "archive").exists()


def test_a_backup_has_the_archive_and_is_restored_for_another_redis(
    first: ServerProcess, own_redis: OwnRedis, tmp_path: Path
) -> None:
    write_report(first.start())
    file, url, token = tmp_path / "backup", own_redis().url, first.token
    assert "The archive has 1 task" in first.succeeds("backup", file)
    first.stop()
    first.env |= IN_MEMORY
    assert "has the data of a server" in first.succeeds(
        "restore", file, "--redis-url", url, "--data", first.data, code=2
    )
    shutil.rmtree(first.data)
    with ServerProcess(tmp_path / "new", env=IN_MEMORY) as new:
        assert "--data NEW" in new.succeeds("restore", file, "--redis-url", url, code=2)
        printed = new.succeeds("restore", file, "--redis-url", url, "--data", new.data)
        assert "DTS_REDIS_URL is not set" in new.refused()
        (new.env["DTS_REDIS_URL"],) = re.findall(r"1\. DTS_REDIS_URL=(\S+) dts server --data", printed)
        assert report(new.start(), token) == "42\n"


def test_a_restore_refuses_the_redis_that_its_server_would_refuse_and_prints_no_password(
    first: ServerProcess, own_redis: OwnRedis, tmp_path: Path
) -> None:
    file, stock = tmp_path / "backup", own_redis("--user", "dts", "on", ">long-password", "~*", "&*", "+@all")
    first.start().succeeds("backup", file)
    with ServerProcess(tmp_path / "new") as new:
        url = stock.url.replace("://", "://dts:long-password@")
        restore = ("restore", file, "--redis-url", url, "--data", new.data)
        refusal = new.succeeds(*restore, code=5)
        assert "set appendonly yes and appendfsync always on the running server" in refusal
        assert (stock.client().dbsize(), new.data.exists()) == (0, False)

        new.env |= IN_MEMORY
        printed = new.succeeds(*restore)
        assert "DTS_REDIS_URL=URL dts server" in printed
        assert "long-password" not in refusal + printed
