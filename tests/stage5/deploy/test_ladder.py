"""Climbs the steps of docs/deployment.md with the commands on that page. Schedules, history and tokens come along."""

import json
import re
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from dts_tools.lab.ports import LOOPBACK
from dts_tools.lab.until import until
from tests.conftest import BinaryOf, OwnServers
from tests.stage5.deploy.ladder import PASSWORD, Site, site
from tests.stage5.deploy.machines import DOWN_AFTER, DURABLE, Machine
from tests.stage5.deployment_files import DEPLOY, documents
from tests.support.archives import on_shared_servers
from tests.support.doc_pages import ROOT
from tests.support.sentinels import SERVICE, Sentinel

pytestmark = pytest.mark.long

REDIS = (*DURABLE, f'requirepass "{PASSWORD}"', f'masterauth "{PASSWORD}"')


@pytest.fixture
def there(tmp_path: Path) -> Iterator[Site]:
    with site(tmp_path) as found:
        yield found


@pytest.fixture
def cleanup() -> Iterator[ExitStack]:
    with ExitStack() as stack:
        yield stack


def start_redis(binary: Path, directory: Path, cleanup: ExitStack, *lines: str) -> int:
    server = Machine(binary, directory, (*REDIS, *lines))
    cleanup.callback(server.kill)
    server.start()
    return server.port


def start_sentinels(binary: Path, directory: Path, cleanup: ExitStack) -> str:
    """Start a master, a replica and three Sentinels, and return their URL."""
    lines = ("min-replicas-to-write 1", "min-replicas-max-lag 10")
    master = start_redis(binary, directory / "master", cleanup, *lines)
    start_redis(binary, directory / "replica", cleanup, *lines, f"replicaof {LOOPBACK} {master}")
    sentinels = [
        Sentinel(binary, directory / f"sentinel-{number}", master, down_after=DOWN_AFTER) for number in range(3)
    ]
    for one in sentinels:
        cleanup.callback(one.kill)
        one.start()
        with one.client() as client:
            client.sentinel_set(SERVICE, "auth-pass", PASSWORD)  # type: ignore[no-untyped-call]
            for command in (
                ("SENTINEL", "CONFIG", "SET", "sentinel-pass", PASSWORD),
                ("ACL", "SETUSER", "default", f">{PASSWORD}"),
            ):
                client.execute_command(*command)  # type: ignore[no-untyped-call]
    return f"redis+sentinel://{','.join(f'{LOOPBACK}:{one.port}' for one in sentinels)}/{SERVICE}/0"


def assert_nothing_is_lost(there: Site) -> None:
    """Ask with the token of step 1."""
    assert "nightly" in there.run("server-1", "dts schedule list")
    assert there.run("server-1", "dts logs first") == "hello\n"


def run_in_background(there: Site, command: str, ready: str) -> None:
    there.run("server-1", f"setsid {command} >~/dts-server.log 2>&1 & echo $! >~/dts-server.pid")
    until(lambda: ready in there.logs(), within=60, what=f"{command} to start")


def test_from_one_machine_to_no_single_point_of_failure(
    cleanup: ExitStack,
    own_servers: OwnServers,
    there: Site,
    binary_of: BinaryOf,
    server_address: Callable[[str], str],
    tmp_path: Path,
) -> None:
    there.follow(1)
    assert_nothing_is_lost(there)

    there.follow(2)
    assert_nothing_is_lost(there)

    url = start_sentinels(binary_of("real"), tmp_path, cleanup)
    addresses = own_servers("zookeeper", "kafka", zookeepers=3).environment
    archive = cleanup.enter_context(on_shared_servers(server_address))
    servers = {name: addresses[name] for name in ("DTS_ZOOKEEPER", "DTS_KAFKA")}
    there.follow(3, {"DTS_REDIS_URL": url, **servers, **archive})
    # The page has killed server-1, and nothing restarts it here.
    assert "dead" in there.run("server-1", "systemctl --user show dts-server")
    assert_nothing_is_lost(there)
    assert "good night" in there.run("server-1", 'dts logs -f "$(dts schedule run nightly)"')
    assert json.loads(there.run("server-1", "dts get first --json"))["attempt"] == 1


def test_the_first_lines_of_the_readme_create_a_schedule_that_runs(there: Site) -> None:
    (block,) = re.findall(r"^```sh\n(.*?)^```", (ROOT / "README.md").read_text(), flags=re.MULTILINE | re.DOTALL)
    install, server, *rest = (line.partition(" #")[0].strip() for line in block.splitlines())
    assert install == "pipx install ."
    run_in_background(there, f"{server} --listen {there.api['server-1']}", "dts login")
    for line in rest:
        there.run("server-1", line.replace("127.0.0.1:8080", there.api["server-1"]))
    assert "hello" in there.run("server-1", 'dts logs -f "$(dts schedule run hello)"')


def test_the_command_of_the_small_compose_file_passes_its_health_check(there: Site) -> None:
    (service,) = documents(DEPLOY / "compose.server.yaml")[0]["services"].values()
    assert service["ports"] == ["127.0.0.1:8080:8080"]
    (volume,) = (mount.partition(":")[2] for mount in service["volumes"])
    command = " ".join([*service["entrypoint"], *service["command"]]).replace(volume, "~/volume")
    address = there.api["server-1"]
    run_in_background(there, command.replace("0.0.0.0:8080", address), "dts login")
    there.run("server-1", f'python3 -c "{service["healthcheck"]["test"][-1].replace("127.0.0.1:8080", address)}"')
    (token,) = re.findall(r"exec server cat (\S+)", (DEPLOY / "compose.server.yaml").read_text())
    assert there.run("server-1", f"cat {token.replace(volume, '~/volume')}")
