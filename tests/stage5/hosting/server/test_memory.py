"""Needed logs stay in a store that has room, and a cancel gets through a store that is full."""

import sys
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
from redis import Redis

from common.features.upgrades.versions import ARCHIVED_INPUT
from dts_client import Status
from dts_tools.lab.until import until
from stage5_ops.hosting.server.shared_keys import SharedKeys
from tests.conftest import OwnRedis
from tests.stage5.hosting.server.running import ServerProcess
from tests.stage5.processes import start
from tests.support.archives import local_variables
from tests.support.servers import IN_MEMORY

pytestmark = pytest.mark.long
MIB = 2**20


class Site:
    """A server whose store the test can limit."""

    def __init__(self, server: ServerProcess, redis: Redis) -> None:
        self.server, self.redis, self.client = server, redis, server.client()

    def submit(self, **tasks: dict[str, Any]) -> None:
        self.client.submit_workflow(tasks, "w")

    def logs(self) -> str:
        return "".join(file.read_text() for file in self.server.home.glob("*log"))

    def is_marked(self) -> bool:
        return bool(self.redis.sismember("features:used", ARCHIVED_INPUT))


@pytest.fixture
def agent() -> str:
    return "joined"


@pytest.fixture
def site(tmp_path: Path, own_redis: OwnRedis, agent: str) -> Iterator[Site]:
    external = own_redis()
    # With this retention, archived output is due to leave after a second.
    env = {"DTS_REDIS_URL": external.url, "DTS_RETENTION": "2", "DTS_SLOTS": "4", **local_variables(tmp_path)}
    env |= IN_MEMORY
    with ServerProcess(tmp_path, env=env) as server, ExitStack() as stack:
        server.start(*(["--no-agent"] if agent == "direct" else []))
        if agent == "direct":
            own = {"DTS_HOME": str(tmp_path / "agent"), "DTS_RPC_SECRET": SharedKeys(server.data / "keys").rpc_secret()}
            process = start(["stage5_ops", "agent"], server.env | own, tmp_path, tmp_path / "agent.log")
            stack.callback(process.wait)
            stack.callback(process.kill)
        yield Site(server, external.client())


def gate(site: Site) -> str:
    return f"until [ -e {site.server.home}/go ]; do sleep 0.05; done"


def open_gate(site: Site) -> None:
    (site.server.home / "go").touch()


def build_and_wait(site: Site) -> None:
    """Let `build` print 120 KB for `ship`, which also waits for the gate, until other output has left the store."""
    site.submit(
        build={"content": "(base64 /dev/urandom || true) | head -c 120000"},
        wait={"content": gate(site)},
        ship={"content": 'wc -c < "$TASK_NEEDS/build/output"', "needs": ["build", "wait"], "timeout": 1},
    )
    until(lambda: site.redis.hget("task:w.build", "archived"))
    for task_id in ("first", "second"):
        site.server.succeeds("submit", "--task-id", task_id, "echo unneeded")
        until(lambda: site.redis.hget(f"task:{task_id}", "outputLeft"))  # noqa: B023


def shipped(site: Site) -> str:
    open_gate(site)
    until(lambda: site.client.get("w.ship").status is Status.SUCCESS)
    return site.server.run("logs", "w.ship").stdout.strip()


def test_a_step_gets_120_kb_without_the_archive_while_the_store_has_room(site: Site) -> None:
    build_and_wait(site)
    assert (site.redis.strlen("task:w.build:log:1"), site.is_marked()) == (120_000, False)
    (site.server.home / "files").rename(site.server.home / "away")
    assert (shipped(site), site.is_marked()) == ("120000", False)


def test_a_log_that_was_kept_leaves_when_the_store_becomes_crowded(site: Site) -> None:
    build_and_wait(site)
    site.redis.config_set("maxmemory", 3 * site.redis.info("memory")["used_memory"])
    until(lambda: not site.redis.exists("task:w.build:log:1"))
    assert (shipped(site), site.is_marked()) == ("120000", True)


@pytest.mark.parametrize("agent", ["joined", "direct"])
def test_a_cancel_ends_shards_whose_values_have_filled_the_store(site: Site) -> None:
    site.redis.config_set("maxmemory", 64 * MIB)
    value = f'{sys.executable} -c \'print(chr(34) + 3_000_000 * "x" + chr(34))\' > "$TASK_RETURN"'
    site.submit(part={"content": value, "returns": "json", "shards": 30})
    until(lambda: "memory is full" in site.logs(), within=60)
    site.server.succeeds("cancel", "w")
    until(lambda: not site.redis.zcard("tasks:RUNNING"))
    until(lambda: site.server.run("submit", "--wait", "true").returncode == 0, within=60)


def test_a_cancel_with_a_key_works_in_a_full_store_and_a_clean_up_is_named(site: Site) -> None:
    site.client.submit("sleep 600", task_id="single")
    site.submit(step={"content": "sleep 600"}, tidy={"content": "true", "needs": "step", "when": "always"})
    until(lambda: site.redis.zcard("tasks:RUNNING") == 2)
    site.redis.config_set("maxmemory", 1)

    site.client._http.ask("POST", "/api/v1/tasks:cancel", {"taskIds": ["single"]}, headers={"Idempotency-Key": "k"})
    assert (
        "Its clean-up still runs: tidy. To stop that too, repeat `dts cancel w`"
        in site.server.run("cancel", "w").stderr
    )
    site.server.succeeds("cancel", "w")

    until(lambda: {site.client.get(name).status for name in ("single", "w.step", "w.tidy")} == {Status.CANCELLED})


@pytest.mark.parametrize("agent", ["joined", "direct"])
def test_cancels_end_tasks_in_a_store_that_stays_full_and_the_task_ahead_loses_nothing(site: Site) -> None:
    loud = f"{gate(site)}; head -c 2000000 /dev/zero | tr '\\0' x"
    site.client.submit(f"{loud}; touch {site.server.home}/done", task_id="other")
    site.client.submit(f"{loud}; sleep 600", task_id="single")
    site.submit(step={"content": "sleep 600"}, next={"content": "true", "needs": "step"})
    until(lambda: site.redis.zcard("tasks:RUNNING") == 3)
    site.redis.config_set("maxmemory", 1)
    open_gate(site)
    until(lambda: (site.server.home / "done").exists() and "memory is full" in site.logs())
    for name in ("single", "w"):
        site.server.succeeds("cancel", name)
    until(lambda: {site.client.get(name).status for name in ("single", "w.step", "w.next")} == {Status.CANCELLED})
    site.redis.config_set("maxmemory", 0)
    until(lambda: site.client.get("other").status is Status.SUCCESS)
    assert site.server.run("logs", "other").stdout.count("x") == 2_000_000
