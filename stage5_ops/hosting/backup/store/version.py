"""Asks the store which product it is."""

from redis import Redis
from redis.exceptions import ResponseError

from common.domain.errors import Unavailable
from common.redis_client.connect import redis_errors


def product_and_version(redis: Redis) -> tuple[str, str] | None:
    """Return for example ("Redis", "8.8.0"); None if the server does not answer INFO."""
    try:
        with redis_errors():
            info = redis.info("server")
    except Unavailable, ResponseError:
        return None
    if "valkey_version" in info:
        return "Valkey", str(info["valkey_version"])
    return "Redis", str(info.get("redis_version"))
