"""`dts infra` with real servers: start, status and removal."""

import json
import os
import shlex
import shutil
import signal
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from kazoo.client import KazooClient

from common.redis_client.connect import connect
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.cluster.infra import ROLES
from dts_tools.lab.home import MARK
from dts_tools.lab.processes import marked
from dts_tools.lab.until import until
from dts_tools.output.exit_codes import ExitCode
from tests.tools.lab.members import nothing_left_of, only_data_left_of
from tests.tools.lab.test_commands import COMMAND, Dts, run_dts


@pytest.fixture(autouse=True)
def _java(zookeeper: Cluster) -> None:
    """Skip or fail the test if Java or the jars are missing."""


@pytest.fixture
def home(tmp_path: Path) -> Iterator[Path]:
    """The DTS_HOME of a test."""
    yield tmp_path / "home"
    for process in marked(MARK, str(tmp_path / "home" / "infra")):
        process.send(signal.SIGKILL)


@pytest.fixture
def dts(home: Path) -> Dts:
    return lambda *args, **env: run_dts(home, "infra", *args, **env)


@pytest.fixture(scope="module")
def running(zookeeper: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Path, dict[str, str]]]:
    """Redis and three ZooKeepers, for tests that don't change their state: the home, and the output of `up`."""
    del zookeeper  # This skips the test, or fails it, if there is no such server.
    home = tmp_path_factory.mktemp("running")
    done = run_dts(home, "infra", "up", "-d", "--only", "redis,zookeeper", "--zookeepers", "3")
    assert done.returncode == ExitCode.OK, done.stderr
    yield home, dict(shlex.split(line)[1].split("=", 1) for line in done.stdout.splitlines())
    run_dts(home, "infra", "down")
    assert not home.exists()


@pytest.fixture
def foreground(home: Path) -> Iterator[subprocess.Popen[str]]:
    """A `dts infra up` that has started and printed its addresses."""
    process = subprocess.Popen(
        [*COMMAND, "infra", "up", "--only", "zookeeper,redis"],
        env={**os.environ, "DTS_HOME": str(home)},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    )
    assert process.stdout
    assert [process.stdout.readline().split("=")[0] for _ in range(2)] == [
        "export DTS_REDIS_URL",
        "export DTS_ZOOKEEPER",
    ]
    yield process
    process.kill()
    process.communicate()


@pytest.mark.long
def test_the_printed_addresses_belong_to_working_servers(running: tuple[Path, dict[str, str]]) -> None:
    home, printed = running
    assert list(printed) == ["DTS_REDIS_URL", "DTS_ZOOKEEPER", "REDISCLI_PORT", "REDISCLI_AUTH"]
    with connect(printed["DTS_REDIS_URL"]) as redis:
        assert redis.ping()
    client = KazooClient(printed["DTS_ZOOKEEPER"])
    client.start()
    client.create("/works")
    client.stop()
    client.close()
    assert json.loads(run_dts(home, "infra", "env", "--json").stdout) == printed
    lines = "".join(f"export {name}='{value}'\n" for name, value in printed.items())
    assert run_dts(home, "infra", "env").stdout == lines
    servers = json.loads(run_dts(home, "infra", "status", "--json").stdout)
    assert [one["address"] for one in servers[1:]] == printed["DTS_ZOOKEEPER"].split(",")


@pytest.mark.long
def test_a_second_up_is_refused_with_advice(running: tuple[Path, dict[str, str]]) -> None:
    done = run_dts(running[0], "infra", "up", "-d", "--only", "redis")
    assert done.returncode == ExitCode.REFUSED
    assert "`dts infra status` shows them, `dts infra down --keep-data` stops them" in done.stderr


@pytest.mark.long
def test_a_stage_can_run_in_the_same_home(running: tuple[Path, dict[str, str]]) -> None:
    home, _ = running
    assert run_dts(home, "up", "1", "-d", "--profile", "real").returncode == ExitCode.OK
    assert run_dts(home, "down").returncode == ExitCode.OK
    until(lambda: run_dts(home, "infra", "status").returncode == ExitCode.OK, 60)


@pytest.mark.long
def test_status_shows_which_servers_answer(running: tuple[Path, dict[str, str]]) -> None:
    home, _ = running

    def all_answer() -> list[dict[str, Any]]:
        done = run_dts(home, "infra", "status", "--json")
        assert done.returncode == ExitCode.OK
        return json.loads(done.stdout)

    def two_answer() -> bool:
        done = run_dts(home, "infra", "status")
        assert done.returncode == ExitCode.FAILED
        assert [row.split("\t")[0:5:2] for row in done.stdout.splitlines()] == [
            ["redis", "frozen", "no"],
            ["zookeeper-1", "running", "yes"],
            ["zookeeper-2", "running", "yes"],
            ["zookeeper-3", "dead", "no"],
        ]
        return True

    # On a busy machine, a server may answer too late for one look.
    servers = until(all_answer, 60)
    assert [one["name"] for one in servers] == ["redis", "zookeeper-1", "zookeeper-2", "zookeeper-3"]
    assert all(one["answers"] and one["state"] == "running" and Path(one["log"]).is_file() for one in servers)
    os.kill(servers[3]["pid"], signal.SIGKILL)
    os.kill(servers[0]["pid"], signal.SIGSTOP)
    # This node was the leader. The other two must elect another one first.
    until(two_answer, 60)
    assert run_dts(home / "infra", "fault", "start", "zookeeper-3").stdout == "zookeeper-3 is running\n"
    assert run_dts(home / "infra", "fault", "thaw", "redis").stdout == "redis is running\n"


def test_without_servers_the_error_says_how_to_start_them(dts: Dts, home: Path) -> None:
    for args in (("status",), ("env",)):
        done = dts(*args)
        assert (done.returncode, done.stdout) == (ExitCode.NOT_FOUND, "")
        assert done.stderr == f"dts: no server runs in {home}/infra; `dts infra up -d` starts them.\n"


# `dts up` handles other signals with the same code, see tests/tools/lab/test_recovery.py.
@pytest.mark.long
def test_ctrl_c_in_the_foreground_leaves_only_data(foreground: subprocess.Popen[str], home: Path) -> None:
    foreground.send_signal(signal.SIGINT)
    _, said = foreground.communicate(timeout=60)
    assert foreground.returncode == ExitCode.OK
    assert "Stopped zookeeper, redis." in said
    assert only_data_left_of(home / "infra")


@pytest.mark.long
def test_a_killed_start_leaves_nothing(home: Path) -> None:
    command = [*COMMAND, "infra", "up", "-d"]
    starting = subprocess.Popen(command, env={**os.environ, "DTS_HOME": str(home)}, stderr=subprocess.DEVNULL)
    until(lambda: len(marked(MARK, str(home / "infra"))) >= 3, every=0.001)
    starting.kill()
    assert starting.wait(30) == -signal.SIGKILL
    until(lambda: nothing_left_of(home / "infra"))


@pytest.mark.long
def test_data_can_be_kept(dts: Dts, home: Path) -> None:
    assert dts("up", "-d", "--only", "redis").returncode == ExitCode.OK
    with connect(json.loads(dts("env", "--json").stdout)["DTS_REDIS_URL"]) as redis:
        redis.set("kept", "yes")
    assert f"Data is kept in {home}/infra/cluster.data" in dts("down", "--keep-data").stderr
    assert "It uses the data that an earlier cluster kept here." in dts("up", "-d", "--only", "redis").stderr
    with connect(json.loads(dts("env", "--json").stdout)["DTS_REDIS_URL"]) as redis:
        assert redis.get("kept") == "yes"
    done = dts("down")
    deleted = f"Deleted the data in {home}/infra/cluster.data, with 0 tasks and 0 schedules.\n"
    assert (done.returncode, done.stderr) == (ExitCode.OK, f"Stopped redis.\n{deleted}")
    assert nothing_left_of(home / "infra")
    assert not home.exists()
    done = dts("down")
    assert (done.returncode, done.stderr) == (ExitCode.OK, "Nothing was running here.\n")


def test_an_unknown_server_is_refused(dts: Dts) -> None:
    for text, word in (("redis,memcached", "memcached"), (",", "nothing")):
        done = dts("up", "--only", text)
        assert done.returncode == ExitCode.USAGE
        assert f"{word} is not one of {', '.join(ROLES)}, postgres, s3" in done.stderr


@pytest.mark.long
def test_missing_jars_are_reported_with_the_command_to_install_them(dts: Dts, home: Path, tmp_path: Path) -> None:
    done = dts("up", "-d", "--only", "redis,zookeeper", DTS_JARS=str(tmp_path / "none"))
    assert done.returncode == ExitCode.UNREACHABLE
    assert "zookeeper can't start: 6 of its 6 jars are not in" in done.stderr
    assert "`dts infra install` downloads them" in done.stderr
    assert nothing_left_of(home / "infra")


def test_a_missing_keycloak_is_reported_with_the_command_to_install_it(dts: Dts, home: Path, tmp_path: Path) -> None:
    done = dts("up", "-d", "--only", "keycloak", DTS_JARS=str(tmp_path / "none"))
    assert (done.returncode, "dts infra install --only keycloak" in done.stderr) == (ExitCode.UNREACHABLE, True)
    assert nothing_left_of(home / "infra")


def test_a_missing_java_is_reported_with_what_to_install(dts: Dts, home: Path, tmp_path: Path) -> None:
    done = dts("up", "-d", "--only", "zookeeper", PATH=str(tmp_path))
    assert done.returncode == ExitCode.UNREACHABLE
    assert "need Java 17 or newer; found: no java on PATH" in done.stderr
    assert "apt-get install default-jre-headless" in done.stderr
    assert nothing_left_of(home / "infra")


def test_a_home_without_write_permission_is_reported(dts: Dts) -> None:
    done = dts("up", "-d", DTS_HOME="/proc/dts")
    assert done.returncode == ExitCode.USAGE
    assert "set DTS_HOME to a directory that can be written to" in done.stderr


@pytest.mark.long
def test_a_server_that_does_not_start_is_reported_with_its_taken_port_or_its_log(dts: Dts, home: Path) -> None:
    assert dts("up", "-d", "--only", "zookeeper").returncode == ExitCode.OK
    port = int(json.loads(dts("env", "--json").stdout)["DTS_ZOOKEEPER"].split(":")[1])
    run_dts(home / "infra", "fault", "kill", "zookeeper")
    with socket.create_server(("127.0.0.1", port)):
        done = run_dts(home / "infra", "fault", "start", "zookeeper")
    assert done.returncode == ExitCode.FAILED
    assert f"zookeeper can't restart: another program listens on its port {port}" in done.stderr

    assert dts("down", "--keep-data").returncode == ExitCode.OK
    data = home / "infra" / "cluster.data" / "zookeeper" / "version-2"
    shutil.rmtree(data)
    data.write_text("no directory")
    done = dts("up", "-d", "--only", "zookeeper")
    assert done.returncode == ExitCode.FAILED
    assert "version-2" in done.stderr
    assert "zookeeper ended as soon as it was started" in done.stderr


def test_another_redis_ends_the_use_of_the_previous_api(running: tuple[Path, dict[str, str]]) -> None:
    home, printed = running
    api = {"DTS_API_URL": "http://127.0.0.1:1"}
    other = run_dts(home, "infra", "env", DTS_REDIS_URL="redis://127.0.0.1:1/0", **api)
    assert "export DTS_API_URL=''" in other.stdout
    same = run_dts(home, "infra", "env", DTS_REDIS_URL=printed["DTS_REDIS_URL"], **api)
    assert "DTS_API_URL" not in same.stdout
