"""The backup of a cluster is restored as a single server, which grows again."""

from contextlib import ExitStack
from pathlib import Path

import pytest

from common.redis_client.sentinel import parse_sentinel_url
from dts_tools.lab.until import until
from stage5_ops.system.problems.finding.sentinel_store import read_losses
from stage5_ops.system.problems.servers_store import ExpectedServers
from tests.stage5.hosting.server.members import MemberProcess, new_members, settled

pytestmark = pytest.mark.long


def grow(first: MemberProcess, *others: MemberProcess) -> None:
    first.start("--private-address", first.address)
    for member in others:
        member.join(first)
        member.launch()
    settled(first, *(member.wait_until_ready() for member in others))


def without_archive(env: dict[str, str]) -> dict[str, str]:
    return {name: value for name, value in env.items() if not name.startswith("DTS_ARCHIVE_")}


def test_a_backup_on_a_replica_becomes_a_single_server_and_then_a_new_cluster(tmp_path: Path, file: Path) -> None:
    with ExitStack() as stack:
        old = new_members(stack, tmp_path / "old", 3)
        for member in old:
            member.env["DTS_RETENTION"] = "1"
        grow(*old)
        replica = old[2]
        with replica.client() as client:
            client.submit("true", task_id="waiting")
            client.submit("true", task_id="archived")
            client.cancel("archived")
        until(lambda: replica.is_stub("archived"), within=90)
        with replica.store() as store:
            # Sentinels ask for the replicas every 10 s, so they see the connection of the backup.
            store.redis.config_set("repl-diskless-sync-delay", 12)
        replica.env = without_archive(replica.env)
        replica.succeeds("backup", file, "--data", replica.data)
        with replica.directory.store() as settings:
            until(lambda: not read_losses(parse_sentinel_url(settings.redis_url)).replicas, within=30)
    with ExitStack() as stack:
        first, second, third = new = new_members(stack, tmp_path / "new", 3)
        shared, first.env = first.env, without_archive(first.env)
        first.succeeds("restore", file, "--data", first.data)
        with first.start().client() as client:
            assert client.task("archived").status == "CANCELLED"
        first.succeeds("server", "resume", "--data", first.data)
        first.stop()
        first.env = shared
        grow(first, second, third)
        assert "moved the archive" in first.log
        assert first.directory.store_password() != replica.directory.store_password()
        with second.client() as client, second.store() as store:
            assert {task.task_id for task in client.tasks()} == {"waiting", "archived"}
            assert {one.private_address for one in ExpectedServers(store).all()} == {one.address for one in new}
