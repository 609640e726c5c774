"""A shorter retention makes room, although the restart that it needs finds the memory or the disk still full."""

from pathlib import Path

import pytest

from common.domain.errors import Unavailable
from common.domain.result import success
from common.domain.status import Status
from common.store.leases import Leases
from common.store.tasks import TaskStore
from dts_tools.lab.until import until
from tests.conftest import OwnRedis
from tests.stage5.hosting.server.running import ServerProcess
from tests.support.archives import local_variables
from tests.support.task_driver import AGENT, BOOT, TaskDriver

pytestmark = pytest.mark.long
DAY_MS, MIB = 86_400_000, 2**20


@pytest.mark.parametrize("archived", [True, False])
def test_a_server_starts_on_a_full_redis_and_empties_it(tmp_path: Path, own_redis: OwnRedis, archived: bool) -> None:
    external = own_redis()
    redis = external.client()
    store = TaskStore(redis)
    env = {"DTS_REDIS_URL": external.url, "DTS_API_DRAIN": "0", **(local_variables(tmp_path) if archived else {})}
    with ServerProcess(tmp_path, env=env) as server:
        server.start().stop()
        driver = TaskDriver(store, Leases(redis, store.keys))
        for task_id in ("a", "b"):
            driver.submit(task_id)
            assert store.claim(AGENT, BOOT, 1)
            driver.report(task_id, success("", 0), "done")
            redis.zincrby(store.keys.index(Status.SUCCESS), -2 * DAY_MS, task_id)
        # It stays full whatever is deleted, so no step can pass by luck.
        redis.config_set("maxmemory", 1)
        server.env["DTS_RETENTION"] = "1" if archived else "86400"
        server.launch()
        until(lambda: not redis.zcard(store.keys.all))
        server.wait_until_ready()
        until(lambda: "shorten DTS_RETENTION" in server.run("status", "--data", server.data).stdout)
        with pytest.raises(Unavailable, match="memory is full"):
            driver.submit("c")
