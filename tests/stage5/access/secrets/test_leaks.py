"""Searches everything that a whole system stores, sends and shows for the value of a secret."""

import json
import secrets
import zipfile
from base64 import b64encode
from collections.abc import Callable, Iterator
from contextlib import closing, suppress
from hashlib import sha256
from pathlib import Path

import psutil
import pytest
import urllib3
from kafka import TopicPartition

from common.queues.kafka.client.connections import KafkaConnections, end_offsets
from common.redis_client.connect import connect
from dts_client import Client
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.stages import RoleCounts
from dts_tools.lab.until import until
from tests.common.executors.test_spans import Collector, collector
from tests.stage5.access.secrets.conftest import key_file
from tests.stage5.agents.joined.servers import JoinedAgent
from tests.stage5.console.login import log_in
from tests.stage5.processes import run_dts
from tests.support import patience
from tests.support.live_files import contents_of
from tests.support.shared_stage import on_shared_servers

__all__ = ["collector"]

SCRIPT = """
printf %s "$PASSWORD" | sha256sum; sha256sum < "$KEY"
echo "$1 $PASSWORD"; cat "$KEY" >&2; echo; printf %s "$PASSWORD" | base64
touch {0}/$TASK_ID; until [ -e {0}/stop ]; do sleep 0.1; done
echo "$PASSWORD"; exit 3
"""
VERBOSE = {"DTS_LOG_LEVEL": "DEBUG", "OTEL_BSP_SCHEDULE_DELAY": "100"}
PAGES = ("/", "/secrets", "/secrets?edit=db", "/tasks", "/tasks/direct", "/tasks/joined", "/audit", "/agents")
ANSWERS = ("/secrets", "/tasks", "/audit", "/agents")
OF_A_TASK = ("", "/log", "/log/raw", "/log/tail", "/history", "/attempts", "/explain")


def files_in(folder: Path) -> bytes:
    return b"".join(content for _, content in contents_of(folder))


def spools(folder: Path) -> bytes:
    return b"".join(content for path, content in contents_of(folder) if "spool" in path.parent.parts)


def arguments(cluster: Cluster, joined: JoinedAgent) -> bytes:
    """Return the command lines of all processes of the system and its tasks."""
    members, found = [psutil.Process(one.pid) for one in cluster.members() if one.pid], []
    for process in (
        *joined.processes(),
        *members,
        *(child for one in members for child in one.children(recursive=True)),
    ):
        with suppress(psutil.NoSuchProcess):
            found.append(process.cmdline())
    return json.dumps(found).encode()


def topics(cluster: Cluster) -> Iterator[bytes]:
    link = KafkaConnections(cluster.environment["DTS_KAFKA"], "test")
    with closing(link), closing(link.consumer()) as consumer:
        names = [name for name in link.topics() if name.startswith(cluster.environment["DTS_NAMESPACE"])]
        parts = [TopicPartition(name, number) for name in names for number in consumer.partitions_for_topic(name)]
        consumer.assign(parts)
        ends = end_offsets(consumer, parts)
        while any(consumer.position(part) < end for part, end in ends.items()):
            for records in consumer.poll(200).values():
                yield from (repr((one.key, one.value, one.headers)).encode() for one in records)


def shown(url: str, token: str) -> dict[str, bytes]:
    """Return the answers of the API, and the pages of the console."""
    with urllib3.PoolManager(retries=False, timeout=30) as pool:
        paths = [*ANSWERS, *(f"/tasks/{task}{part}" for task in ("direct", "joined") for part in OF_A_TASK)]
        answers = [
            pool.request("GET", f"{url}/api/v1{one}", headers={"Authorization": f"Bearer {token}"}) for one in paths
        ]
        session = {"Cookie": log_in(url.removeprefix("http://"), token)}
        pages = [pool.request("GET", url + one, headers=session) for one in PAGES]
    assert {one.status for one in (*answers, *pages)} == {200}
    return {"API": b"".join(one.data for one in answers), "console": b"".join(one.data for one in pages)}


@pytest.mark.long
def test_the_value_reaches_tasks_on_both_kinds_of_agent_and_nothing_else(
    binary_of: Callable[[str], Path], server_address: Callable[[str], str], collector: Collector, tmp_path: Path
) -> None:
    binary_of("real")
    value, home, signals = f"pw-{secrets.token_hex(12)}", tmp_path / "home", tmp_path / "signals"
    signals.mkdir()
    env = {"DTS_SECRET_KEYS": str(key_file(tmp_path / "keys")), **VERBOSE, **patience.SETTINGS}
    with (
        on_shared_servers(server_address, home, "5", RoleCounts(1, 1, 1, 1), env) as cluster,
        JoinedAgent("far", tmp_path / "far", VERBOSE) as joined,
        Client(url := cluster.environment["DTS_API_URL"], token := cluster.environment["DTS_API_TOKEN"]) as client,
        connect(cluster.redis_url) as redis,
    ):
        redis.config_set("rdbcompression", "no")
        joined.join(url, client.create_join_token()["token"])
        client.put_secret("db", value, any_task=True)
        for task_id, agent in (("direct", "agent-1"), ("joined", "far")):
            uses = {"secrets": {"PASSWORD": "db"}, "secretFiles": {"KEY": "db"}, "labels": {"dts.agent": agent}}
            client.submit_all([{"taskId": task_id, "content": SCRIPT.format(signals), "args": ["marker"], **uses}])
        until(lambda: len(list(signals.iterdir())) == 2, within=90, what="the start of both tasks")
        places = {"arguments": arguments(cluster, joined)}
        # A result stays in the spool only while it can't be reported.
        cluster.fault("freeze", "api-1")
        (signals / "stop").touch()
        until(lambda: b"exit code 3" in spools(joined.data), within=60, what="the joined agent's result")
        places["spool"] = spools(tmp_path)
        cluster.fault("thaw", "api-1")
        for task_id in ("direct", "joined"):
            output = client.wait(task_id, 60).result.output
            assert output.count(sha256(value.encode()).hexdigest()) == 2
            assert "marker ***" in output
        assert client.rotate_secret_key()["state"] == "done"

        until(lambda: b"joined" in (got := collector.got.SerializeToString()) and b"direct" in got, within=60)
        places |= shown(url, token) | {"traces": collector.got.SerializeToString(), "Kafka": b"".join(topics(cluster))}
        known = {name: cluster.environment[name] for name in ("DTS_REDIS_URL", "DTS_NAMESPACE")}
        run_dts(["backup", tmp_path / "backup", "--without-keys"], known, tmp_path).check_returncode()
        with zipfile.ZipFile(tmp_path / "backup") as backup:
            places["backup"] = b"".join(map(backup.read, backup.namelist()))
        redis.save()
        store = Path(redis.config_get("dir")["dir"])
        places["dump"] = b"".join(path.read_bytes() for path in store.glob("*.rdb"))
        places["append-only file"] = b"".join(path.read_bytes() for path in store.rglob("*.aof"))
        places["logs"] = b"".join(cluster.log(one.name).read_bytes() for one in cluster.members()) + joined.log.encode()
        places["all files"] = files_in(tmp_path)

    # Each search reads the right thing: it finds other texts of these tasks.
    found_instead = {"arguments": b"marker", "traces": b"joined", "logs": b"DEBUG"}
    for place, content in places.items():
        assert content.count(found_instead.get(place, b"marker ***")), place
        for form in (value.encode(), b64encode(value.encode()), value.encode().hex().encode()):
            assert content.find(form) < 0, place
