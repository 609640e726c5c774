"""Whole systems are backed up under load, and go on elsewhere."""

from contextlib import ExitStack
from pathlib import Path

import pytest

from common.domain.status import Status
from common.store.keys import Keys
from common.store.tasks import TaskStore
from dts_tools.lab.until import until
from tests.conftest import AddressOf, OwnRedis
from tests.stage5.hosting.backup.conftest import NO_SYNC_DELAY
from tests.stage5.roles import WITHIN, Roles, roles
from tests.support.journal import Journal
from tests.support.servers import RedisProcess
from tests.support.shared_stage import stage_on_shared_servers
from tests.upgrade.busy import goes_on, load
from tests.upgrade.conftest import SETTINGS, SourceOf

pytestmark = pytest.mark.long

MEMBERS = ("manager-1", "scheduler-1", "api-1", "agent-1")


def system_on(redis: RedisProcess, folder: Path, stack: ExitStack, more: dict[str, str] | None = None) -> Roles:
    folder.mkdir()
    return stack.enter_context(
        roles(folder, SETTINGS | (more or {}) | {"DTS_REDIS_URL": redis.url, "DTS_RPC_TIMEOUT": "60"})
    )


def succeeds(system: Roles, *words: object) -> str:
    done = system.dts(*map(str, words))
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout + done.stderr


@pytest.mark.needs("git history")
def test_a_busy_system_of_0_2_0_on_redis_goes_on_with_zookeeper_and_kafka(
    own_redis: OwnRedis, server_address: AddressOf, file: Path, source_of: SourceOf, tmp_path: Path
) -> None:
    source, target = own_redis(*NO_SYNC_DELAY), own_redis()
    with ExitStack() as stack:
        old = system_on(source, tmp_path / "old", stack)
        old.start(*MEMBERS, source=source_of("0.2.0"))
        until(lambda: old.ask("GET", "/agents")[0] == 200, WITHIN)
        assert old.ask("PUT", "/schedules/often", {"every": "2s", "task": {"content": "true"}})[0] == 201
        once = f"test -e {file} || sleep 600"
        assert old.ask("POST", "/tasks", {"taskId": "long", "content": once})[0] == 201
        with load(old, Journal(tmp_path)) as confirmed:
            until(lambda: len(confirmed) > 10, WITHIN)
            goes_on(old, confirmed)
            before = list(confirmed)
            succeeds(old, "backup", file)
            goes_on(old, confirmed)
    with ExitStack() as stack:
        servers = stack.enter_context(stage_on_shared_servers(server_address, "5")).borrowed
        # Nothing says who wrote the work of that release, so it is untrusted.
        new = system_on(target, tmp_path / "new", stack, {**servers, "DTS_UNTRUSTED": "run"})
        store = TaskStore(target.client(), Keys(servers["DTS_NAMESPACE"]))
        assert "long\tRUNNING" in succeeds(new, "restore", file)
        count, fired = sum(store.counts().values()), store.schedule_outcomes()["fired"]
        assert count > len(before)
        new.start(*MEMBERS)
        until(lambda: new.ask("GET", "/tasks/long")[1].get("status") == "PENDING", 2 * WITHIN, every=0.2)
        assert "dts server resume" in new.ask("GET", "/tasks/long/explain")[1]["because"]
        assert "dts server resume" in new.log("scheduler-1")
        assert "warn\thold\t" in new.dts("doctor").stdout
        succeeds(new, "doctor", "--history")
        assert (sum(store.counts().values()), store.schedule_outcomes()["fired"]) == (count, fired)

        succeeds(new, "server", "resume")
        until(lambda: all(map(new.ended_well, ["long", *before])), WITHIN, every=0.2)
        until(lambda: store.schedule_outcomes()["fired"] > fired, WITHIN)
        assert not store.counts()[Status.FAILED]
        succeeds(new, "doctor", "--history")
        assert [line for line in new.dts("doctor").stdout.splitlines() if "epoch" in line and line[:2] != "ok"] == []
