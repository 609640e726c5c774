"""A shorter retention makes room, although the restart that it needs finds the memory or the disk still full."""

import shutil
import time
from contextlib import closing
from pathlib import Path

import pytest

from common.domain.errors import Unavailable
from common.domain.result import success
from common.domain.status import Status
from common.store.leases import Leases
from common.store.tasks import TaskStore
from dts_tools.lab.until import until
from stage5_ops.base.data_directory import DataDirectory
from stage5_ops.history.archive.objects import task_prefix
from stage5_ops.system.problems.store import ProblemStore
from tests.conftest import OwnRedis
from tests.stage5.history.archive.sql import made
from tests.stage5.hosting.server.running import ServerProcess
from tests.support.archives import local_variables, opened
from tests.support.servers import ON_DISK
from tests.support.small_disk import small_disk
from tests.support.task_driver import AGENT, BOOT, TaskDriver

pytestmark = pytest.mark.long
DAY_MS, MIB = 86_400_000, 2**20


@pytest.mark.parametrize("archived", [True, False])
def test_a_server_starts_on_a_full_redis_and_empties_it(tmp_path: Path, own_redis: OwnRedis, archived: bool) -> None:
    external = own_redis(*ON_DISK)
    redis = external.client()
    store = TaskStore(redis)
    env = {"DTS_REDIS_URL": external.url, "DTS_API_DRAIN": "0", **(local_variables(tmp_path) if archived else {})}
    options = () if archived else ("--no-archive",)
    with ServerProcess(tmp_path, env=env) as server:
        server.start(*options).stop()
        driver = TaskDriver(store, Leases(redis, store.keys))
        for task_id in ("a", "b"):
            driver.submit(task_id)
            assert store.claim(AGENT, BOOT, 1)
            driver.report(task_id, success("", 0), "done")
            redis.zincrby(store.keys.index(Status.SUCCESS), -2 * DAY_MS, task_id)
        # It stays full whatever is deleted, so no step can pass by luck.
        redis.config_set("maxmemory", 1)
        server.env["DTS_RETENTION"] = "1" if archived else "86400"
        server.launch(*options)
        until(lambda: not redis.zcard(store.keys.all_tasks))
        server.wait_until_ready()
        ProblemStore(store).request_scan(60)
        until(lambda: "memory-full" in server.run("status", "--data", server.data).stdout)
        with pytest.raises(Unavailable, match="memory is full"):
            driver.submit("c")


def test_a_server_starts_on_a_full_disk_and_deletes_old_artifacts(tmp_path: Path) -> None:
    with small_disk(tmp_path / "disk", 64 * MIB) as disk, ServerProcess(tmp_path, disk.path / "data") as server:
        server.start("--no-agent").stop()
        directory, created = DataDirectory(server.data), int(time.time() * 1000) - 2 * DAY_MS
        variables = {f"DTS_{name.upper()}": value for name, value in directory.own_archive().items()}
        with closing(opened(variables)) as archive:
            upload = {"artifacts:1": "{}"}
            archive.tables.store([made.task("old", created, None, 1, **upload)], [])
            archive.objects.put(f"{task_prefix('old', created)}artifacts-1-0", bytes(30 * MIB))
        disk.fill()
        server.env["DTS_ARCHIVE_RETENTION"] = "86400"
        server.start()
        until(lambda: shutil.disk_usage(disk.path).free > 20 * MIB)
        until(lambda: server.run("status", "--data", server.data).returncode == 0)
