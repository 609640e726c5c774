"""Counts the tasks and schedules of a cluster, so that `dts down` can say what it deletes."""

from dataclasses import dataclass

from common.domain.errors import DtsError
from common.store.keys import Keys
from common.text.formatting import plural
from dts_tools.lab.cluster import launch
from dts_tools.lab.home import Home


@dataclass(frozen=True, slots=True)
class Contents:
    """What a Redis stores, in all its databases and namespaces."""

    tasks: int = 0
    schedules: int = 0

    def __str__(self) -> str:
        return f"{plural(self.tasks, 'task')} and {plural(self.schedules, 'schedule')}"


def contents_of(home: Home) -> Contents | None:
    """Return what the Redis in `home` stores, or None if it has data but does not answer."""
    if not (home.data / "redis").is_dir():
        return Contents()
    try:
        state = home.read()
        return _count(launch.addresses(state)["DTS_REDIS_URL"]) if state.named("redis").state == "running" else None
    except DtsError:
        return None


def _count(url: str) -> Contents | None:
    from redis.exceptions import RedisError

    from common.redis_client.connect import connect

    anywhere, tasks, schedules = Keys("*"), 0, 0
    try:
        with connect(url, repeats=0) as redis:
            databases = [name.removeprefix("db") for name in redis.info("keyspace")]
        for database in databases:
            with connect(f"{url.rpartition('/')[0]}/{database}", repeats=0) as redis:
                tasks += sum(map(redis.zcard, set(redis.scan_iter(anywhere.all_tasks, 10_000, "zset"))))
                schedules += sum(map(redis.zcard, set(redis.scan_iter(anywhere.schedules, 10_000, "zset"))))
    except RedisError:
        return None
    return Contents(tasks, schedules)
