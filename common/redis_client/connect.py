"""Connecting to Redis: two kinds of client."""

from collections.abc import Callable
from contextlib import suppress
from typing import Any, cast
from urllib.parse import urlsplit

from redis import ConnectionPool, DriverInfo, RedisError, __version__
from redis.backoff import ExponentialBackoff
from redis.retry import Retry

from common.domain.errors import BadSetting
from common.redis_client.errors import redis_errors, was_certainly_not_executed
from common.redis_client.failover import TLS_OPTIONS, failover_connection
from common.redis_client.replication import ReplicatedClient, split_replicas_option
from common.redis_client.safety import check_server_safety

__all__ = ["ReplicatedClient", "check_server_safety", "connect", "redis_errors"]

ANSWER_WITHIN = 3.0
"""The time limit of an ordinary command, in seconds."""
LONGEST_BLOCK = 2.0
"""The longest time for one blocking command, in seconds. Longer waits use several, so that a shutdown is noticed."""
MAX_CONNECTIONS = 10_000
"""As many as Redis accepts by default. While it is slow, each thread needs one, and redis-py would refuse the 101st."""

CLIENT_OPTIONS: dict[str, Any] = {
    "decode_responses": True,
    # Task output and pushed messages can have any bytes. This preserves them and never raises.
    "encoding_errors": "surrogateescape",
    "protocol": 3,
    "legacy_responses": False,
}
"""Options that the store needs on every client, including fake ones."""
_DRIVER = DriverInfo(lib_version=__version__)
"""Without it, redis-py searches the installed packages for its own version, for each connection."""
PORT_WRONG = "its port is not a number up to 65535. In a password write / as %2F, # as %23, ? as %3F and @ as %40"


class FirstErrorRetry(Retry):
    """If all tries fail, raises the error of the first one that may have been carried out, if there is one."""

    def call_with_retry[T](self, do: Callable[[], T], fail: Callable[..., Any], *args: Any, **kwargs: Any) -> T:
        """Call `do` with retries. If all fail, prefer the first error after which the command may have been executed.

        A later error, like a refused connection, would wrongly suggest that nothing was done.
        redis-py calls `fail` with each error of the kinds that it retries, including the last one.
        """
        failures: list[Exception] = []

        def record_failure(error: Exception, *failure_count: int) -> None:
            failures.append(error)
            fail(error, *failure_count)

        try:
            return super().call_with_retry(do, record_failure, *args, **kwargs)
        except Exception as last_error:
            if last_error not in failures:
                raise
            ambiguous_errors = [error for error in failures if not was_certainly_not_executed(error)]
            if ambiguous_errors and last_error is not ambiguous_errors[0]:
                raise ambiguous_errors[0] from last_error
            raise


def connect(
    url: str, *, blocking: bool = False, repeats: int = 2, answer_within: float = ANSWER_WITHIN
) -> ReplicatedClient:
    """Create a client for `url`, without connecting yet. Thread-safe.

    The ordinary client repeats a command up to `repeats` times if the connection breaks, so use it only for reads
    and idempotent scripts. A `blocking` client never repeats: use it for commands that remove data,
    because a repeat would lose the first result. Each try takes up to `answer_within` seconds and,
    for a blocking client, LONGEST_BLOCK more. With Sentinels it always connects to the current master.
    Raises BadSetting if the URL is invalid.
    """
    retry = FirstErrorRetry(ExponentialBackoff(cap=0.2, base=0.02), 0 if blocking else repeats)
    timeout = answer_within + (LONGEST_BLOCK if blocking else 0)
    options = {"retry": retry, "socket_timeout": timeout, "socket_connect_timeout": answer_within, **CLIENT_OPTIONS}
    options |= {"driver_info": _DRIVER, "max_connections": MAX_CONNECTIONS}
    try:
        plain, copies = split_replicas_option(url)
        client = _client(plain, options)
        if urlsplit(plain).query:
            _check_options(client.connection_pool)
    except ValueError as error:
        # The URL is not shown: it may have a password, which could even be mistaken for the port.
        why = PORT_WRONG if str(error).startswith("Port ") else error
        raise BadSetting(f"not a Redis url: {why}") from None
    client.copies, client.replication_timeout = copies, answer_within / 2
    return client


def has_master(url: str) -> bool:
    """Return whether the Sentinels in this URL name a master that answers."""
    with suppress(RedisError), connect(url, repeats=0) as client:
        return bool(client.ping())
    return False


def _check_options(pool: ConnectionPool) -> None:
    """Raise ValueError if dts can't work with the options of the pool's URL."""
    for name in ("protocol", "legacy_responses"):
        if pool.connection_kwargs[name] != CLIENT_OPTIONS[name]:
            raise ValueError(f"dts needs answers in the protocol RESP3; remove the option {name}")
    try:
        pool.connection_class(**pool.connection_kwargs)
    except TypeError, RedisError:
        raise ValueError("an option after its ? is unknown or invalid. Those for TLS need rediss://") from None


def _client(url: str, options: dict[str, Any]) -> ReplicatedClient:
    """Raises ValueError."""
    scheme = urlsplit(url).scheme
    # redis-py knows schemes only in lower case.
    url = f"{scheme}:{url.partition(':')[2]}"
    if scheme in ("redis+sentinel", "rediss+sentinel"):
        from common.redis_client.sentinel import sentinel_pool

        client = ReplicatedClient.from_pool(sentinel_pool(url, options))
    elif scheme in ("redis", "rediss", "unix"):
        options = options | TLS_OPTIONS if scheme == "rediss" else options
        client = ReplicatedClient.from_url(url, connection_class=failover_connection(scheme), **options)
    else:
        raise ValueError(
            "one looks like redis://127.0.0.1:6379/0, or redis+sentinel://host1:26379,host2:26379/mymaster"
        )
    # redis-py declares that these return a Redis, and not the class on which they are called.
    return cast(ReplicatedClient, client)
