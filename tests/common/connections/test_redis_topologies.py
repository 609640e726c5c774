"""Redis Cluster, and Sentinels with TLS: errors name the setting that makes them work."""

import re
from contextlib import ExitStack
from pathlib import Path

import pytest

from common.clock import SystemClock
from common.domain.errors import Unavailable, Unready
from common.domain.ids import IdGenerator
from common.domain.status import Answer, Status
from common.domain.task import Submission
from common.redis_client.connect import connect, redis_errors
from common.settings import Settings
from common.store.keys import Keys
from common.store.leases import Leases
from common.store.tasks import TaskStore
from dts_tools.lab.ports import free_ports
from dts_tools.lab.until import until
from tests.conftest import BinaryOf, OwnRedis
from tests.support.certificates import create_certificate
from tests.support.sentinels import SERVICE, Sentinel, on_both_servers
from tests.support.task_driver import TaskDriver

TASK = Submission(type="SHELL", content="true")


@pytest.mark.long
@on_both_servers
def test_a_cluster_works_with_the_namespace_that_the_error_names(own_redis: OwnRedis) -> None:
    server = own_redis("--cluster-enabled", "yes", "--cluster-port", str(next(free_ports())))
    client = server.client()
    client.execute_command("CLUSTER", "ADDSLOTSRANGE", 0, 16383)  # type: ignore[no-untyped-call]
    until(lambda: client.cluster("INFO")["cluster_state"] == "ok", what="the cluster to work")
    with pytest.raises(Unready, match="must be in one hash slot") as refused:
        TaskStore(client).submit([TASK], "test", IdGenerator(SystemClock()))
    (namespace,) = re.findall("DTS_NAMESPACE='(.+?)'", str(refused.value))
    keys = Keys(Settings.load({"DTS_NAMESPACE": namespace}).namespace)
    life = TaskDriver(TaskStore(client, keys), Leases(client, keys))
    for status in Status:
        life.reach(status)
    assert life.store.counts() == dict.fromkeys(Status, 1)


@on_both_servers
@pytest.mark.parametrize("cluster", ["yes", "no"])
def test_a_database_that_does_not_exist_is_named(own_redis: OwnRedis, cluster: str) -> None:
    server = own_redis("--cluster-enabled", cluster, "--cluster-port", str(next(free_ports())))
    with connect(server.url.replace("/0", "/99")) as client, pytest.raises(Unready, match="no such database"):
        TaskStore(client).submit([TASK], "test", IdGenerator(SystemClock()))


def test_the_scheme_ignores_case(own_redis: OwnRedis) -> None:
    with connect(own_redis().url.replace("redis", "Redis")) as client, redis_errors():
        assert client.ping()


@pytest.mark.parametrize("own_redis", ["real"], indirect=True)
@pytest.mark.needs("redis-server")
@pytest.mark.long
def test_sentinels_must_announce_the_names_in_the_certificates(
    own_redis: OwnRedis, binary_of: BinaryOf, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Only on Redis: the embedded Valkey has no TLS."""
    ours = create_certificate(tmp_path, names="DNS:localhost")
    monkeypatch.setenv("SSL_CERT_FILE", str(ours.ca))
    (tmp_path / "other").mkdir()
    other = create_certificate(tmp_path / "other")
    tls = {"tls-cert-file": ours.certificate, "tls-key-file": ours.key, "tls-ca-cert-file": ours.ca}
    options = [f"{name} {value}" for name, value in {**tls, "tls-auth-clients": "no", "tls-replication": "yes"}.items()]
    master = next(free_ports())
    own_redis("--tls-port", str(master), *(word for line in options for word in f"--{line}".split()))

    def submit(announce: str) -> Answer:
        port = next(free_ports())
        names = ("sentinel resolve-hostnames yes", f"sentinel announce-hostnames {announce}")
        lines = (*options, f"tls-port {port}", *names)
        sentinel = Sentinel(binary_of("real"), tmp_path / announce, master, lines, host="localhost")
        with ExitStack() as cleanup:
            cleanup.callback(sentinel.kill)
            sentinel.start()
            url = f"rediss+sentinel://localhost:{port}/{SERVICE}?ssl_ca_certs={ours.ca}"
            distrusting = cleanup.enter_context(connect(url.replace(str(ours.ca), str(other.ca)), repeats=0))
            with pytest.raises(Unavailable, match=f"localhost:{port}.*certificate"), redis_errors():
                distrusting.ping()
            client = cleanup.enter_context(connect(url))
            return TaskStore(client).submit([TASK], "test", IdGenerator(SystemClock()))[0].answer

    with pytest.raises(Unready, match="sentinel announce-hostnames yes") as refused:
        submit("no")
    assert "DTS_REDIS_URL" not in str(refused.value)
    assert submit("yes") is Answer.OK
