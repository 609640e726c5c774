"""Finds settings of a Redis server that can lose tasks. Processes check them at their start, and so does the doctor."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from redis import Redis, exceptions

from common.domain.errors import UnsafeServer
from common.redis_client.errors import ERROR_TABLE, NEEDS_SCRIPTS, find_error_rule, redis_errors
from common.redis_client.failover import SentinelPool
from common.redis_client.replication import AS_PRIMARY_SAYS

Info = Mapping[str, Any]

DURABLE = {"appendfsync": "always", "no-appendfsync-on-rewrite": "no"}
"""The settings with which Redis writes each change to disk before it answers."""
_TURN_ON_AOF = (
    "set {settings} on the running server, with CONFIG SET as in `dts docs deployment`. "
    "If you set appendonly in redis.conf and restart, Redis starts empty. "
    "If a managed service has no such file, like ElastiCache, give it a replica, "
    "and set DTS_REDIS_REPLICAS=1 and DTS_DURABILITY=fast"
)

_NO_CONFIG_FILE = (
    ". This Redis has no configuration file, so also add the settings to its command line. "
    "Otherwise its next start forgets them, and ignores the append-only file"
)
_HAD_A_FILE = (
    ". If Redis had that file before a restart, CONFIG SET would overwrite it: "
    "read `dts docs troubleshooting#store-unsafe` first"
)
_ACCEPT_LOSS = "To accept that tasks can be lost or run twice, set DTS_DURABILITY=fast"
_ALWAYS_NEEDED = ("scripts", "eviction")
"""The risks that count with any durability."""
_READ_COMPUTED_KEY = "return redis.call('EXISTS', KEYS[1] .. ':computed')"

_REPLAYED = (
    *("SET k v", "APPEND k v", "DEL k", "UNLINK k", "PEXPIREAT k 1", "HSET k f v", "HDEL k f", "HINCRBY k f 1"),
    *("LPUSH k v", "RPUSH k v", "LTRIM k 0 1", "SADD k v", "SREM k v", "ZADD k 1 v", "ZREM k v"),
)
"""Commands that scripts write to the append-only file; k is the key."""
_REPLAYS_WITHOUT_USER = {"valkey_version": (9, 1, 2), "redis_version": (8, 6, 1)}
"""The oldest versions that are known to check no permissions when they load the append-only file."""


@dataclass(frozen=True, slots=True)
class Risk:
    """A setting that can lose tasks."""

    setting: str
    """What it is about: scripts, eviction, persistence, default user or replicas."""
    problem: str
    advice: str
    certain: bool = True
    """False if it could not be checked, or depends on how the server is used."""

    def __str__(self) -> str:
        return f"{self.problem}; {self.advice}"


def check_server_safety(client: Redis, durability: str | None, namespace: str = "") -> list[Risk]:
    """Raise UnsafeServer if dts can't work with the server, or could lose tasks that `durability` promises to keep.

    Returns the other risks, for warnings. Raises Unavailable.
    """
    with redis_errors():
        found = list(risks(client, _info(client), durability, namespace))
    relevant = [risk for risk in found if durability == "durable" or risk.setting in _ALWAYS_NEEDED]
    refused = [risk for risk in relevant if risk.certain]
    if refused:
        can_be_accepted = not any(risk.setting in _ALWAYS_NEEDED for risk in refused)
        other_way = [_ACCEPT_LOSS] if can_be_accepted else []
        raise UnsafeServer(". ".join([*map(str, refused), *other_way]))
    return [risk for risk in found if risk.certain or risk in relevant]


def risks(client: Redis, info: Info, durability: str | None, namespace: str = "") -> Iterator[Risk]:
    """Yield the risks of a server whose answer to INFO is `info`. Raises what redis-py raises."""
    yield from _scripts(client, namespace)
    yield from _eviction(client, info)
    if info.get("aof_enabled") and not _replays_without_user(info):
        yield from _default_user(client, namespace)
    if durability == "durable":
        yield from _persistence(client, info)
        yield from _replicas(client, info)


def how_to_turn_on_aof(found: Mapping[str, str | None]) -> str:
    """Return the advice for a server without an append-only file. `found` has its values of settings in DURABLE."""
    others = [f"{name} {DURABLE[name]}" for name, value in found.items() if value != DURABLE[name]]
    return _TURN_ON_AOF.format(settings=" and ".join(["appendonly yes", *others]))


def config_of(client: Redis, name: str) -> str | None:
    """Return a setting of the server, or None if it does not allow CONFIG GET."""
    try:
        value = client.config_get(name).get(name)
    except exceptions.ResponseError as error:
        _raise_unless_forbidden(error)
        return None
    return None if value is None else str(value)


def _info(client: Redis) -> Info:
    try:
        return client.info()
    except exceptions.ResponseError as error:
        if find_error_rule(error):
            raise
        raise UnsafeServer(
            "this Redis refuses the command INFO, which dts needs; "
            "allow it, or set DTS_REDIS_URL to a primary without a proxy"
        ) from error


def _scripts(client: Redis, namespace: str) -> Iterator[Risk]:
    try:
        # The braces keep both keys in one slot of a Redis Cluster.
        client.execute_command("EVAL", _READ_COMPUTED_KEY, 1, f"{namespace}task:{{any}}")  # type: ignore[no-untyped-call]
    except exceptions.ResponseError as error:
        # Known refusals have their own advice, at the first real command.
        if find_error_rule(error) is None:
            yield Risk("scripts", f"this Redis refuses a script ({error})", NEEDS_SCRIPTS)


def _eviction(client: Redis, info: Info) -> Iterator[Risk]:
    policy = info.get("maxmemory_policy") or config_of(client, "maxmemory-policy")
    if not policy:
        yield Risk(
            "eviction",
            "this Redis hides its maxmemory-policy, so it may evict tasks when its memory is full",
            "check in the settings of the server or service that the policy is noeviction",
            certain=False,
        )
    elif policy != "noeviction":
        yield Risk(
            "eviction",
            f"this Redis would evict keys when its memory is full (maxmemory-policy is {policy}), and tasks with them",
            _how_to_set("maxmemory-policy noeviction"),
        )


def _how_to_set(settings: str) -> str:
    return (
        f"run redis-cli CONFIG SET {settings}, then CONFIG REWRITE. "
        "On a managed service, like ElastiCache, set it in the parameter group instead"
    )


def _persistence(client: Redis, info: Info) -> Iterator[Risk]:
    found = {name: config_of(client, name) for name in DURABLE}
    if not info.get("aof_enabled"):
        advice = how_to_turn_on_aof(found) + (_NO_CONFIG_FILE if info.get("config_file") == "" else "") + _HAD_A_FILE
        yield Risk("persistence", "durability is 'durable', but this Redis keeps no append-only file", advice)
        return
    if wrong := [name for name, value in found.items() if value not in (None, DURABLE[name])]:
        seen = " and ".join(f"{name} {found[name]}" for name in wrong)
        yield Risk(
            "persistence",
            f"durability is 'durable', but with {seen} a power cut loses confirmed tasks",
            _how_to_set(" ".join(f"{name} {DURABLE[name]}" for name in wrong)),
        )
    if unknown := [name for name, value in found.items() if value is None]:
        yield Risk(
            "persistence",
            f"durability is 'durable', but {' and '.join(unknown)} can't be checked without CONFIG GET",
            "run `dts doctor` as a Redis user who may use it, or check that each server has "
            + " and ".join(f"{name} {DURABLE[name]}" for name in unknown),
            certain=False,
        )


def _replicas(client: Redis, info: Info) -> Iterator[Risk]:
    if getattr(client, "copies", 0) == AS_PRIMARY_SAYS:
        # These servers allow no failover until the primary needs a replica.
        return
    sentinels = isinstance(client.connection_pool, SentinelPool)
    # INFO has this field only if both settings are on. Without them, a replaced master would still accept writes.
    if sentinels and "min_slaves_good_slaves" not in info:
        yield Risk(
            "replicas",
            "durability is 'durable', but this Redis accepts writes without a replica, which a failover would lose",
            "set min-replicas-to-write 1 and min-replicas-max-lag 10 on all servers",
        )
    if (sentinels or info.get("connected_slaves")) and not getattr(client, "copies", 0):
        yield Risk(
            "replicas",
            "durability is 'durable', but dts waits for no replica, so a failover can lose confirmed tasks",
            "set DTS_REDIS_REPLICAS=1",
            certain=False,
        )


def _default_user(client: Redis, namespace: str) -> Iterator[Risk]:
    """Redis replays the changes of scripts as the user `default`, and silently skips those that it may not make.

    Redis 7 has this fault; Redis 8.6.1 and Valkey 9.1.2 don't.
    """
    try:
        answers = [
            client.execute_command("ACL", "DRYRUN", "default", name, f"{namespace}task:any", *values)  # type: ignore[no-untyped-call]
            for name, _, *values in map(str.split, _REPLAYED)
        ]
    except exceptions.ResponseError as error:
        _raise_unless_forbidden(error)
        yield Risk(
            "default user",
            "the permissions of the Redis user `default` can't be checked, and a restart needs them to load the data",
            "give the user of dts +acl|dryrun (`dts docs security`)",
            certain=False,
        )
        return
    if any(answer != "OK" for answer in answers):
        yield Risk(
            "default user",
            "the Redis user `default` may not write the keys of dts, so the next restart of Redis loses tasks",
            "don't restart Redis. Give that user a password and all permissions first, as in `dts docs security`",
        )


def _replays_without_user(info: Info) -> bool:
    field = "valkey_version" if "valkey_version" in info else "redis_version"
    version = tuple(int(part) for part in str(info.get(field, "")).split(".") if part.isdecimal())
    return version >= _REPLAYS_WITHOUT_USER[field]


def _raise_unless_forbidden(error: exceptions.ResponseError) -> None:
    """Raise a refusal that may pass, such as BUSY. A command that is forbidden or unknown will stay so."""
    if find_error_rule(error) not in (None, ERROR_TABLE["NOPERM"]):
        raise error
