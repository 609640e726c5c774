"""A clock that the test moves, for the scripts of a real Redis and for the services in this process."""

from functools import cache
from typing import Any

from redis import Redis

from common.clock import SystemClock
from common.features.schedules.timing import parse_time

MINUTE = 60
HOUR = 3600
DAY = 86_400
KEY = "test-clock"
_TICK = f"""(function(ms) return {{ tostring(math.floor(ms / 1000)), tostring(ms % 1000 * 1000) }} end)\
(redis.call('INCR', '{KEY}'))"""


class MovedClock(SystemClock):
    """Each script of this client takes a millisecond, so a seed always has the same times. Keys don't expire by it."""

    def __init__(self, redis: Redis) -> None:
        self._redis = redis
        redis.set(KEY, 1000 * parse_time("2027-03-01T00:00Z"))
        if "register_script" in vars(redis):
            # An earlier clock has prepared this client, and its scripts.
            return
        register = redis.register_script
        vars(redis)["register_script"] = cache(lambda text: register(text.replace("redis.call('TIME')", _TICK)))
        redis.set_response_callback("TIME", self._as_redis_time)
        # That saves a round trip, except in a pipeline.
        vars(redis)["time"] = self._as_redis_time

    def time(self) -> float:
        return int(str(self._redis.get(KEY))) / 1000

    def monotonic(self) -> float:
        return self.time()

    def advance(self, seconds: int) -> None:
        self._redis.incrby(KEY, 1000 * seconds)

    def _as_redis_time(self, *_: Any, **__: Any) -> tuple[int, int]:
        return divmod(round(self.time() * 1_000_000), 1_000_000)
