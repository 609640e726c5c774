"""`dts server` and the processes of stage 5 refuse a Redis that can lose tasks, unless an option accepts that."""

import json
import os
import re
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from redis import Redis

from common.environment import without_settings
from common.features.upgrades.formats import read_format
from common.settings import Settings
from common.store.keys import Keys
from dts_client import Status
from dts_tools.lab.ports import free_ports
from dts_tools.lab.servers.redis import redis_answers
from dts_tools.lab.until import until
from tests.conftest import BinaryOf, OwnRedis
from tests.stage5.hosting.server.running import ServerProcess
from tests.stage5.processes import start
from tests.support.servers import IN_MEMORY, ON_DISK, USUAL
from tests.upgrade.conftest import SourceOf

pytestmark = pytest.mark.long
MANUAL = Path(__file__).parents[4] / "docs/deployment.md"


@contextmanager
def stock_redis(binary: Path, config: Path, port: int) -> Iterator[Redis]:
    """Run a Redis with only this file, and end it with kill -9."""
    with subprocess.Popen([binary, config], stdout=subprocess.DEVNULL, cwd=config.parent) as process:
        try:
            until(lambda: redis_answers(port, process.pid))
            with Redis("127.0.0.1", port) as client:
                yield client
        finally:
            process.kill()


def follow_the_manual(redis: Redis) -> None:
    (words,) = re.findall(r"^\$ redis-cli CONFIG SET (maxmemory-policy .*)", MANUAL.read_text(), re.MULTILINE)
    redis.execute_command("CONFIG SET", *words.split())
    until(lambda: not any(redis.info()[f"aof_rewrite_{state}"] for state in ("in_progress", "scheduled")))
    redis.config_rewrite()


def test_a_stock_redis_is_refused_and_with_the_advice_a_crash_loses_and_repeats_nothing(
    binary_of: BinaryOf, tmp_path: Path
) -> None:
    port, config, ledger = next(iter(free_ports())), tmp_path / "redis.conf", tmp_path / "ledger"
    config.write_text(f"port {port}\nbind 127.0.0.1\n")
    with ServerProcess(tmp_path / "home", env={"DTS_REDIS_URL": f"redis://127.0.0.1:{port}"}) as server:
        with stock_redis(binary_of(USUAL), config, port) as redis:
            assert re.search(r"no append-only file.*CONFIG SET.*DTS_DURABILITY=fast", server.refused(code=5))
            assert redis.dbsize() == 0
            follow_the_manual(redis)
            with server.start().client() as client:
                paid = client.run(f"echo paid >> '{ledger}'")
                waiting = client.submit(f"echo shipped >> '{ledger}'", labels={"role": "shipping"})
        server.kill()
        server.env["DTS_LABELS"] = "role=shipping"
        with stock_redis(binary_of(USUAL), config, port), server.start().client() as client:
            until(lambda: client.task(waiting.task_id).status is Status.SUCCESS, within=60)
            assert client.task(paid.task_id).status is Status.SUCCESS
    assert ledger.read_text() == "paid\nshipped\n"


def test_a_user_who_may_not_read_the_configuration_is_refused_too(own_redis: OwnRedis, tmp_path: Path) -> None:
    redis = own_redis("--user", "dts", "on", ">long-password", "~*", "&*", "+@all", "-config")
    env = {"DTS_REDIS_URL": redis.url, "DTS_REDIS_USER": "dts", "DTS_REDIS_PASSWORD": "long-password"}
    with ServerProcess(tmp_path, env=env) as server:
        assert re.search("no append-only file.*add the settings to its command line", server.refused(code=5))


def test_status_reports_a_redis_that_becomes_unsafe_while_the_server_runs(own_redis: OwnRedis, tmp_path: Path) -> None:
    redis = own_redis(*ON_DISK)
    with ServerProcess(tmp_path, env={"DTS_REDIS_URL": redis.url}) as server:

        def problems() -> list[str]:
            found = json.loads(server.run("status", "--data", server.data, "--json").stdout)["problems"]
            return [problem["advice"] for problem in found if problem["kind"] == "store-unsafe"]

        server.start()
        assert not problems()
        redis.client().config_set("appendfsync", "everysec")
        assert "CONFIG SET appendfsync always" in until(problems, within=60)[0]
        assert "appendfsync everysec" in server.succeeds("doctor", "--data", server.data, code=1)
        redis.client().config_set("appendfsync", "always")
        until(lambda: not problems(), within=60)


@pytest.mark.parametrize("role", ["manager", "scheduler", "api", "agent"])
def test_a_process_of_stage_5_refuses_a_stock_redis(own_redis: OwnRedis, tmp_path: Path, role: str) -> None:
    redis, log = own_redis(), tmp_path / "log"
    env = without_settings(os.environ) | {"DTS_REDIS_URL": redis.url, "DTS_HOME": str(tmp_path)}
    assert start(["stage5_ops", role], env, tmp_path, log).wait(60) == 1
    assert "no append-only file" in log.read_text()


def test_with_sentinels_a_replica_confirms_each_change_unless_an_option_says_otherwise() -> None:
    def url(**variables: str) -> str:
        return Settings.load({"DTS_REDIS_URL": "redis+sentinel://h/s", **variables}).durable_by_default().redis_url

    assert url() == "redis+sentinel://h/s?replicas=1"
    assert url(DTS_REDIS_REPLICAS="2") == "redis+sentinel://h/s?replicas=2"
    assert url(**IN_MEMORY) == url(DTS_REDIS_REPLICAS="0") == "redis+sentinel://h/s"


@pytest.mark.needs("git history")
def test_an_upgrade_is_refused_before_it_changes_anything_and_then_gets_an_archive(
    source_of: SourceOf, own_redis: OwnRedis, tmp_path: Path
) -> None:
    redis = own_redis()
    env = {"DTS_REDIS_URL": redis.url, "DTS_API_DRAIN": "0", "PYTHONPATH": str(source_of("0.25.0"))}
    with ServerProcess(tmp_path, env=env) as server:
        with server.start().client() as client:
            before = client.run("echo earlier")
        server.stop()
        del server.env["PYTHONPATH"]
        stored = read_format(redis.client(), Keys()), (server.data / "server.json").read_text()
        assert "no append-only file" in server.refused(code=5)
        assert (read_format(redis.client(), Keys()), (server.data / "server.json").read_text()) == stored

        server.env |= IN_MEMORY | {"DTS_RETENTION": "1"}
        with server.start().client() as client:
            until(lambda: server.is_stub(before.task_id), within=60)
            assert client.log(before.task_id) == "earlier\n"
