"""Waits until replicas have a change before it is confirmed, if the URL asks for it: redis://…?replicas=1.

If a master fails, changes that were not replicated are lost. Replicas receive changes in order. So a change that
was confirmed after a replica had it still exists after a failover to that replica.

Scripts and single commands that write are confirmed in this way. Pipelines are not: use them only for changes that
may be lost, such as hints and counters.
https://redis.io/docs/latest/commands/wait/
"""

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from functools import cached_property
from types import SimpleNamespace
from typing import Any
from urllib.parse import parse_qsl, urlencode, urlsplit

from redis import Redis
from redis.client import NEVER_DECODE, Pipeline
from redis.exceptions import NoScriptError, ResponseError

from common.domain.errors import Unanswered
from common.redis_client.direct import DirectExecutor
from common.redis_client.errors import redis_errors

REPLICAS_OPTION = "replicas"
MAX_REPLICAS = 10
AUTO = "auto"
"""For the Valkeys of `dts server`: wait for as many replicas as the primary's min-replicas-to-write says."""
AS_PRIMARY_SAYS = -1
PROGRESS_DATABASE = 1
PROGRESS = "progress"
"""With AUTO, this hash counts the changes in each epoch of the Sentinels. It is apart from the data and its backups."""
RAW_REPLY_COMMANDS = {"EVALSHA", "BRPOP", "EXISTS", "LRANGE"}
"""Commands whose replies redis-py does not convert."""
DIRECT_COMMANDS = {
    *("BLMPOP", "GET", "HGET", "HGETALL", "HMGET", "HSET", "SMEMBERS"),
    *("TIME", "XADD", "XREAD", "ZCARD", "ZMSCORE", "ZRANGE"),
}
"""Other commands that are sent for each task or each second. redis-py converts some of their replies."""
WRITE_COMMANDS = {
    *("SET", "APPEND", "DEL", "UNLINK", "RENAME", "PERSIST", "HSET", "HSETNX", "HDEL", "HINCRBY"),
    *("LPUSH", "RPUSH", "LREM", "LTRIM", "SADD", "SREM", "ZADD", "ZREM", "XADD"),
}
"""Commands that wait for the replicas. Their first argument is a key."""

_WRITE_TO_REPLICAS = """#!lua flags=allow-oom
redis.set_repl(redis.REPL_REPLICA)
redis.call('SET', KEYS[1], '')
redis.call('DEL', KEYS[1])"""
_COUNT_CHANGE = f"""#!lua flags=allow-oom
redis.call('SELECT', {PROGRESS_DATABASE})
redis.call('HINCRBY', '{PROGRESS}', ARGV[1], 1)"""


class ReplicatedClient(Redis):
    """A client with the number of replicas that must confirm its writes."""

    copies = 0
    """How many replicas must confirm a write."""
    replication_timeout = 1.0
    """The time limit for the replicas, in seconds."""

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self.direct_executor = DirectExecutor(self.connection_pool)

    def execute_command(
        self,
        *args: Any,
        after: Sequence[Any] = (),
        meanwhile: Callable[[], object] | None = None,
        within: Callable[[Any], AbstractContextManager[None]] | None = None,
        **options: Any,
    ) -> Any:
        """Run a command, and return its reply. A write returns only when the replicas have it.

        The command runs after the blocking command `after`, if one is given.
        `meanwhile` is called while the server works, but only for RAW_REPLY_COMMANDS.
        `within` lets another thread interrupt a blocking command. An interrupted command returns None.
        """
        if within:
            return self._run_interruptibly(args, within)
        name = args[0]
        # The option `keys` is only for redis-py's cache, which is not used.
        needs_no_conversion = name in RAW_REPLY_COMMANDS and (not options or options.keys() == {"keys"})
        # redis-py sets `self.connection` only if the client has a single connection instead of using the pool.
        if needs_no_conversion and not self.connection:
            return self.direct_executor.run(args, after, meanwhile)
        if after:
            super().execute_command(*after)  # type: ignore[no-untyped-call]
        must_wait_for_replicas = self.copies and len(args) > 1 and str(name).upper() in WRITE_COMMANDS
        if must_wait_for_replicas:
            return _run_one_confirmed(self, args[1], args, **options)
        # Frequent commands bypass redis-py, whose metrics cost processor time.
        if name in DIRECT_COMMANDS and NEVER_DECODE not in options and not self.connection:
            return self._run_directly_and_convert(args, options)
        return super().execute_command(*args, **options)  # type: ignore[no-untyped-call]

    def _run_interruptibly(
        self, command: Sequence[Any], allow_interrupting: Callable[[Any], AbstractContextManager[None]]
    ) -> Any:
        """Run a blocking command that another thread may interrupt. Returns None if it was interrupted. No retries."""
        with self.direct_executor.connection() as connection, allow_interrupting(connection):
            connection.send_command(*command)
            return connection.read_response()
        return None  # type: ignore[unreachable]

    def _run_directly_and_convert(self, command: Sequence[Any], options: dict[str, Any]) -> Any:
        """Run a command without redis-py's overhead, and convert its reply as redis-py would."""
        options.pop("keys", None)
        reply = self.direct_executor.run(command)
        convert = self.response_callbacks.get(command[0])  # type: ignore[no-untyped-call]
        return convert(reply, **options) if convert else reply

    def pipeline(self, transaction: bool = True, shard_hint: Any = None) -> Pipeline:
        """Return a pipeline that borrows its connection from our own cache of idle connections."""
        pipe = super().pipeline(transaction, shard_hint)
        # The executor has that cache and acts as a pool. Borrowing from redis-py's pool costs as much as a command.
        pipe.connection_pool = self.direct_executor  # type: ignore[assignment]
        return pipe

    @cached_property
    def in_cluster(self) -> bool:
        """Whether the server is a node of a Redis Cluster. The first use asks it."""
        return "cluster_enabled:1" in str(self.direct_executor.run(("INFO", "cluster")))

    def execute_all(self, commands: Sequence[Sequence[Any]]) -> list[Any]:
        """Run commands in one round trip, like a pipeline that converts no replies. See DirectExecutor.run_all."""
        return self.direct_executor.run_all(commands)


def split_replicas_option(url: str) -> tuple[str, int]:
    """Return the URL without this option, and the number of replicas. Raises ValueError."""
    parts = urlsplit(url)
    query = parse_qsl(parts.query, keep_blank_values=True)
    values = [value for name, value in query if name == REPLICAS_OPTION]
    if not values:
        return url, 0
    plain = parts._replace(query=urlencode([pair for pair in query if pair[0] != REPLICAS_OPTION])).geturl()
    if values[-1] == AUTO:
        return plain, AS_PRIMARY_SAYS
    if not values[-1].isdigit() or int(values[-1]) > MAX_REPLICAS:
        raise ValueError(f"replicas={values[-1]} is not a number from 0 to {MAX_REPLICAS}")
    return plain, int(values[-1])


def run_script(client: ReplicatedClient, sha: str, text: str, keys: list[str], args: list[Any]) -> Any:
    """Run a script in one round trip, and return its reply when enough replicas have its changes.

    Raises Unanswered if they don't: the changes exist, but would be lost with this server.
    """
    try:
        return _run_one_confirmed(client, keys[0] if keys else "", ("EVALSHA", sha, len(keys), *keys, *args))
    except NoScriptError:
        client.script_load(text)
        return run_script(client, sha, text, keys, args)


def await_replicas(redis: Redis, key: str) -> None:
    """Wait until enough replicas have all changes so far. `key` is any key of the caller's namespace.

    Call it before a read whose result confirms to a client that its change was made. Raises Unavailable and Unanswered.
    """
    if isinstance(redis, ReplicatedClient) and redis.copies:
        with redis_errors():
            _run_one_confirmed(redis, key, ("EXISTS", key))


def _run_one_confirmed(client: ReplicatedClient, key: str, command: Sequence[Any], **options: Any) -> Any:
    """Run a command, and return its reply when enough replicas have all that it wrote or read."""
    (reply,) = run_confirmed(client, key, [command], **options)
    if isinstance(reply, Exception):
        raise reply
    return reply


def run_confirmed(client: ReplicatedClient, key: str, commands: Sequence[Sequence[Any]], **options: Any) -> list[Any]:
    """Run commands, and wait once for the replicas. The reply to a refused command is its ResponseError.

    Raises Unanswered if too few replicas confirm them.
    """
    pipe = client.pipeline(transaction=False)
    for command in commands:
        pipe.execute_command(*command, **options)  # type: ignore[no-untyped-call]
    if client.copies == AS_PRIMARY_SAYS:
        replies, marker_reply, copies, needed = _wait_as_primary_says(client, pipe)
    else:
        pipe.execute_command(*_marker_command(client, f"{key}:replicated"))  # type: ignore[no-untyped-call]
        needed = client.copies
        pipe.wait(needed, int(client.replication_timeout * 1000))
        *replies, marker_reply, copies = pipe.execute(raise_on_error=False)
    if _all_refused(replies):
        return replies
    refused = next((reply for reply in (copies, marker_reply) if isinstance(reply, ResponseError)), None)
    if refused or copies < needed:
        _suspect_master(client)
        raise Unanswered(
            f"the change is stored, but {needed} of its replicas must confirm it, and "
            f"{refused or f'{copies} did'}; check that they run, and that this server is still the master"
        )
    return replies


def _all_refused(replies: Sequence[Any]) -> bool:
    return all(isinstance(reply, Exception) for reply in replies)


def _wait_as_primary_says(client: ReplicatedClient, pipe: Any) -> tuple[list[Any], Any, Any, int]:
    """Return the replies to the pipeline's commands, to the marker and to WAIT, and how many replicas are needed.

    That number is read after the change, so a new value applies to all clients from the same moment on.
    """
    with client.direct_executor.connection() as connection:
        # WAIT must follow on the same connection.
        pipe.connection_pool = SimpleNamespace(get_connection=lambda: connection, release=lambda _: None)
        epoch = getattr(connection, "epoch", 0)
        pipe.eval(_COUNT_CHANGE, 0, epoch).config_get("min-replicas-to-write")
        *replies, marker_reply, setting = pipe.execute(raise_on_error=False)
        refused = next((reply for reply in (marker_reply, setting) if isinstance(reply, Exception)), None)
        if refused or _all_refused(replies):
            return replies, refused, 0, 1
        needed = int(setting["min-replicas-to-write"])
        if not needed:
            return replies, marker_reply, 0, 0
        try:
            if getattr(connection, "epoch", 0) != epoch:
                # The pipeline was repeated on a new primary.
                connection.send_command("EVAL", _COUNT_CHANGE, 0, connection.epoch)
                connection.read_response()
            connection.send_command("WAIT", needed, int(client.replication_timeout * 1000))
            return replies, marker_reply, connection.read_response(), needed
        except ResponseError as error:
            return replies, marker_reply, error, needed


def _marker_command(client: ReplicatedClient, name: str) -> Sequence[Any]:
    """Return a command that is sent to the replicas, and changes no data.

    From Redis 7.2 on, WAIT covers only what its own connection has sent to the replicas. A repeated script finds its
    change and writes nothing, so WAIT would return at once. A replica that has the marker has all earlier changes.
    """
    # PUBLISH needs no disk, but a cluster sends it outside of the replication stream.
    return ("EVAL", _WRITE_TO_REPLICAS, 1, name) if client.in_cluster else ("PUBLISH", name, "")


def _suspect_master(client: ReplicatedClient) -> None:
    """Reconnect, because a master without replicas may have been replaced by another one."""
    mark_suspect = getattr(client.connection_pool, "doubt", None)
    if mark_suspect:
        mark_suspect()
