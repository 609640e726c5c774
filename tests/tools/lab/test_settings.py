"""`dts up` uses the user's settings, or says that it doesn't."""

import socket
from collections.abc import Iterator
from pathlib import Path
from urllib.request import urlopen

import pytest

from common.redis_client.connect import connect
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.home import Home
from dts_tools.lab.ports import LOOPBACK, free_ports
from dts_tools.lab.stages import REDIS, SERVERS_ONLY, RoleCounts, StageSpec, stage
from dts_tools.lab.until import until
from dts_tools.output.exit_codes import ExitCode
from tests.tools.lab.members import SERVER_AND_SLEEPER, nothing_left_of, shell, stage_of
from tests.tools.lab.test_commands import run_dts

pytestmark = pytest.mark.long

SMALL = RoleCounts(agents=1, schedulers=1, managers=1, apis=2)


@pytest.fixture
def taken_port() -> Iterator[int]:
    with socket.create_server((LOOPBACK, 0)) as other:
        yield other.getsockname()[1]


def test_the_first_api_listens_on_the_given_address(home: Path, embedded: str) -> None:
    address = f"localhost:{next(free_ports())}"
    with Cluster.owned(home, stage("4"), embedded, sizes=SMALL, env={"DTS_API_LISTEN": address}) as cluster:
        assert cluster.environment["DTS_API_URL"] == f"http://{address}"
        cluster.fault("kill", "api-1")
        cluster.start("api-1")
        for place in (address, f"localhost:{cluster.member('api-2').port}"):
            with urlopen(f"http://{place}/healthz") as answer:
                assert answer.status == 200
        assert cluster.warnings() == []


@pytest.mark.parametrize(
    ("address", "reason"),
    [("127.0.0.1:{}", "Address already in use"), ("{}", "is not host:port"), ("http://127.0.0.1:{}", "not host:port")],
)
def test_an_unusable_address_for_the_api_is_refused(home: Path, taken_port: int, address: str, reason: str) -> None:
    done = run_dts(home, "up", "4", "-d", DTS_API_LISTEN=address.format(taken_port))
    assert done.returncode == ExitCode.USAGE
    assert done.stderr.startswith("dts: DTS_API_LISTEN: ")
    assert reason in done.stderr
    assert nothing_left_of(home)


def test_settings_for_other_servers_reach_no_member_and_are_named(home: Path, embedded: str, tmp_path: Path) -> None:
    (tmp_path / "brokers").write_text("127.0.0.1:1")
    given = {"DTS_KAFKA_FILE": f"{tmp_path}/brokers", "DTS_REDIS_CA": "ca.pem", "DTS_REDIS_PASSWORD": "theirs"}
    given["DTS_API_CERTIFICATE"] = "server.pem"
    member = shell("one", f"cd {tmp_path}; env > new; mv new env; exec sleep 1000")
    with Cluster.owned(home, stage_of(REDIS, member), embedded, env=given) as cluster:
        until((tmp_path / "env").exists)
        assert [name for name in given if name in (tmp_path / "env").read_text()] == []
        (warning,) = cluster.warnings()
        assert "ignores DTS_API_CERTIFICATE, DTS_REDIS_PASSWORD, DTS_REDIS_CA, DTS_KAFKA_FILE." in warning
        assert "theirs" not in warning


def test_a_secret_in_a_file_is_used_and_an_empty_one_is_replaced(home: Path, tmp_path: Path) -> None:
    (tmp_path / "secret").write_text("from a file\n")
    spec = StageSpec(9, "", lambda _: (), secrets=("DTS_RPC_SECRET", "DTS_API_TOKEN"))
    with Cluster.owned(home, spec, env={"DTS_RPC_SECRET_FILE": f"{tmp_path}/secret", "DTS_API_TOKEN": ""}) as cluster:
        assert cluster.environment["DTS_RPC_SECRET"] == "from a file"
        assert len(cluster.environment["DTS_API_TOKEN"]) == 64


def test_clients_get_the_namespace(home: Path, embedded: str) -> None:
    with Cluster.owned(home, SERVER_AND_SLEEPER, embedded, env={"DTS_NAMESPACE": "shop:"}):
        assert "export DTS_NAMESPACE='shop:'\n" in (Home(home).run / "env").read_text()


@pytest.mark.parametrize(("durability", "fsync"), [("fast", "everysec"), ("durable", "always")])
def test_a_durable_redis_writes_each_change_to_disk(embedded: str, durability: str, fsync: str) -> None:
    with (
        Cluster.temporary(SERVERS_ONLY, embedded, env={"DTS_DURABILITY": durability}) as cluster,
        connect(cluster.redis_url) as redis,
    ):
        assert redis.config_get("appendfsync") == {"appendfsync": fsync}


@pytest.mark.usefixtures("embedded")
def test_settings_and_options_without_an_effect_are_named(home: Path) -> None:
    given = {"DTS_SLOT": "3", "DTS_AGENT": "mine", "DTS_API_LISTEN": "127.0.0.1:0"}
    done = run_dts(home, "up", "1", "-d", "--apis", "2", **given)
    run_dts(home, "down")
    assert done.returncode == ExitCode.OK
    warnings = [line for line in done.stderr.splitlines() if line.startswith("warning: ")]
    assert len(warnings) == 4
    assert all(name in warning for name, warning in zip([*given, "--apis"], warnings, strict=True))
