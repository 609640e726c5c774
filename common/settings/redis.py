"""How to reach the Redis that stores the tasks."""

from pathlib import Path
from typing import Literal

from pydantic import Field


class RedisSettings:
    """A part of `Settings`."""

    redis_url: str = Field(
        "",
        description="the Redis that stores the tasks, like redis://127.0.0.1:6379/0; with Sentinels like "
        "redis+sentinel://host1:26379,host2:26379,host3:26379/mymaster/0",
    )
    redis_user: str = Field("", description="the Redis user, if the URL has none; Redis' default user if unset")
    redis_password: str = Field("", repr=False, description="the Redis password, if the URL has none")
    redis_sentinel_user: str = Field("", description="the user for the Sentinels, if they need one")
    redis_sentinel_password: str = Field("", repr=False, description="the password for the Sentinels")
    redis_ca: Path | None = Field(None, description="PEM file of the CA certificates for Redis; needs a rediss:// URL")
    redis_certificate: Path | None = Field(None, description="PEM file of the client certificate for Redis")
    redis_key: Path | None = Field(None, description="PEM file of that certificate's key, without a password")
    redis_replicas: int | None = Field(
        None,
        ge=0,
        le=10,
        description="how many replicas must confirm a change; if unset, "
        "1 for a durable Redis with Sentinels, otherwise 0",
    )
    namespace: str = Field("", pattern=r"^[^\s*?\[\]]{0,64}$", description="a prefix for all Redis keys")
    durability: Literal["fast", "durable"] | None = Field(
        None,
        description="durable refuses a Redis whose settings could lose confirmed tasks, and fast accepts that risk; "
        "if unset, durable for `dts server` and `python -m stage5_ops`, otherwise fast",
    )
