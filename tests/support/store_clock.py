"""Separates two events in a store, whose times have whole milliseconds."""

from redis import Redis

from dts_tools.lab.until import until


def next_millisecond(redis: Redis) -> None:
    """Wait for it, because the history checker knows no order within one millisecond."""
    seconds, micros = redis.time()
    until(lambda: redis.time() > (seconds, micros + 1000), every=0.001)
