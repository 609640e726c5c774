"""The client of a simulated Redis server. It has the methods of redis-py that dts uses."""

import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import cache
from typing import Any, Protocol, Self

from dts_simulation.network import NetworkConnection
from dts_simulation.redis.server import SimulatedRedisServer
from dts_simulation.threads import now

Words = tuple[Any, ...]


def _identity(answer: Any) -> Any:
    return answer


def _pairs(flat: list[Any]) -> dict[str, Any]:
    return dict(zip(flat[::2], flat[1::2], strict=True))


def _scored(flat: list[Any]) -> list[list[Any]]:
    return [[member, float(score)] for member, score in zip(flat[::2], flat[1::2], strict=True)]


def _entries(found: list[Any]) -> list[tuple[str, dict[str, Any]]]:
    return [(entry_id, _pairs(flat)) for entry_id, flat in found]


def _integers(flat: list[Any]) -> tuple[int, ...]:
    return tuple(map(int, flat))


def _float(text: str | None) -> float | None:
    return None if text is None else float(text)


def _text(value: Any) -> Any:
    """Return a value as the text that a client sends."""
    kind = type(value)
    if kind is str:
        return value
    if kind is bytes:
        return value.decode(errors="surrogateescape")
    return repr(value) if kind is float else str(value)


class RedisCommands:
    """The methods of redis-py. Each passes the words of its command, and a function that converts the answer."""

    def _do(self, words: Words, made: Callable[[Any], Any] = _identity) -> Any:
        raise NotImplementedError

    def hgetall(self, key: str) -> Any:
        return self._do(("HGETALL", key), _pairs)

    def hscan_iter(self, key: str, count: int = 0) -> Any:
        return self.hgetall(key).items()

    def hget(self, key: str, name: str) -> Any:
        return self._do(("HGET", key, name))

    def hstrlen(self, key: str, name: str) -> Any:
        return self._do(("HSTRLEN", key, name))

    def sismember(self, key: str, member: str) -> Any:
        return self._do(("SISMEMBER", key, member))

    def smismember(self, key: str, members: Sequence[str]) -> Any:
        return self._do(("SMEMBERS", key), lambda found: [int(member in found) for member in members])

    def hexists(self, key: str, name: str) -> Any:
        return self._do(("HEXISTS", key, name))

    def hmget(self, key: str, first: str | Sequence[str], *names: str) -> Any:
        return self._do(("HMGET", key, *([first] if isinstance(first, str) else first), *names))

    def hset(self, key: str, name: str = "", value: Any = None, mapping: Mapping[str, Any] | None = None) -> Any:
        pairs = mapping if mapping is not None else {name: value}
        return self._do(("HSET", key, *(_text(part) for pair in pairs.items() for part in pair)))

    def hsetnx(self, key: str, name: str, value: Any) -> Any:
        return self._do(("HSETNX", key, name, _text(value)))

    def hdel(self, key: str, *names: str) -> Any:
        return self._do(("HDEL", key, *names))

    def hkeys(self, key: str) -> Any:
        return self._do(("HKEYS", key))

    def hlen(self, key: str) -> Any:
        return self._do(("HLEN", key))

    def hincrby(self, key: str, name: str, amount: int = 1) -> Any:
        return self._do(("HINCRBY", key, str(name), amount))

    def scard(self, key: str) -> Any:
        return self._do(("SCARD", key))

    def sunion(self, keys: Sequence[str]) -> Any:
        return self._do(("SUNION", *keys))

    def smembers(self, key: str) -> Any:
        return self._do(("SMEMBERS", key))

    def exists(self, *keys: str) -> Any:
        return self._do(("EXISTS", *keys))

    def type(self, key: str) -> Any:
        return self._do(("TYPE", key))

    def delete(self, *keys: str) -> Any:
        return self._do(("DEL", *keys))

    def time(self) -> Any:
        return self._do(("TIME",), _integers)

    def get(self, key: str) -> Any:
        return self._do(("GET", key))

    def strlen(self, key: str) -> Any:
        return self._do(("STRLEN", key))

    def getrange(self, key: str, first: int, last: int) -> Any:
        return self._do(("GETRANGE", key, first, last))

    def lpush(self, key: str, *values: Any) -> Any:
        return self._do(("LPUSH", key, *map(_text, values)))

    def rpush(self, key: str, *values: Any) -> Any:
        return self._do(("RPUSH", key, *map(_text, values)))

    def llen(self, key: str) -> Any:
        return self._do(("LLEN", key))

    def lrange(self, key: str, first: int, last: int) -> Any:
        return self._do(("LRANGE", key, first, last))

    def hvals(self, key: str) -> Any:
        return self._do(("HGETALL", key), lambda flat: flat[1::2])

    def xlen(self, key: str) -> Any:
        return self._do(("XRANGE", key, "(0-0", "+"), len)

    def xrange(self, key: str, max: int, count: int) -> Any:  # noqa: A002
        def oldest(found: list[Any]) -> Any:
            return [entry for entry in _entries(found) if int(entry[0].partition("-")[0]) <= max][:count]

        return self._do(("XRANGE", key, "(0-0", "+"), oldest)

    def xrevrange(self, key: str, count: int) -> Any:
        return self._do(("XRANGE", key, "(0-0", "+"), lambda found: _entries(found)[::-1][:count])

    def xadd(self, key: str, fields: Mapping[str, Any], maxlen: int | None = None) -> Any:
        return self._do(("XADD", key, "*", *(_text(part) for pair in fields.items() for part in pair)))

    def xtrim(self, key: str, maxlen: int | None = None, approximate: bool = True, minid: str = "") -> Any:
        return self._do(("XTRIM", key, *(("MINID", minid) if maxlen is None else ("MAXLEN", maxlen))))

    def zcard(self, key: str) -> Any:
        return self._do(("ZCARD", key))

    def zcount(self, key: str, first: Any, last: Any) -> Any:
        return self._do(("ZRANGEBYSCORE", key, _text(first), _text(last)), len)

    def zscore(self, key: str, member: str) -> Any:
        return self._do(("ZSCORE", key, member), _float)

    def zmscore(self, key: str, members: Sequence[str]) -> Any:
        return self._do(("ZMSCORE", key, *members), lambda found: [_float(score) for score in found])

    def zrange(  # noqa: PLR0917 - as redis-py has it
        self,
        key: str,
        start: Any,
        end: Any,
        desc: bool = False,
        withscores: bool = False,
        byscore: bool = False,
        offset: int | None = None,
        num: int | None = None,
    ) -> Any:
        words: list[Any] = ["ZRANGE", key, _text(start), _text(end)]
        words += ["BYSCORE"] if byscore else []
        words += ["REV"] if desc else []
        words += ["LIMIT", offset, num] if num is not None else []
        words += ["WITHSCORES"] if withscores else []
        return self._do(tuple(words), _scored if withscores else _identity)

    def zrangebylex(self, key: str, first: str, last: str, start: int = 0, num: int | None = None) -> Any:
        return self._do(("ZRANGEBYLEX", key, first, last, *([] if num is None else ["LIMIT", start, num])))

    def zrangebyscore(
        self, key: str, first: Any, last: Any, start: int = 0, num: int | None = None, *, withscores: bool = False
    ) -> Any:
        return self.zrange(key, first, last, withscores=withscores, byscore=True, offset=start, num=num)


class SimulatedRedis(RedisCommands):
    """A client of one process. `line` is its connection to the server."""

    def __init__(
        self,
        line: NetworkConnection,
        server: SimulatedRedisServer,
        *,
        blocking: bool,
        repeats: int,
        answer_within: float,
    ) -> None:
        self._line, self._server = line, server
        self._repeats, self._within = 0 if blocking else repeats, answer_within

    def _do(self, words: Words, made: Callable[[Any], Any] = _identity) -> Any:
        return made(self.ask(words[0], lambda: self.call(*words), words))

    def call(self, *words: Any) -> Any:
        """Run a command on the server. Called when the request has arrived."""
        if words[0] == "LPUSH":
            return self._line.push(self._server.call, words[1], words[2:])
        return self._server.call(*words)

    def ask(self, what: str, act: Callable[[], Any], about: object = "") -> Any:
        """Send a request, for which the server calls `act`. Raises the errors of redis-py."""
        return self._line.ask(what, act, self._within, self._repeats, about)

    def info(self, _: str = "") -> dict[str, Any]:
        return {"run_id": str(self.ask("INFO", lambda: self._server.starts))}

    def register_script(self, source: str) -> Script:
        return Script(self, self._server, source)

    def pipeline(self, transaction: bool = True) -> Pipeline:
        return Pipeline(self)

    def execute_command(self, command: str, key: str, *values: Any) -> Any:
        """Run a command that dts passes by its name."""
        return self.brpop([key], *values) if command == "BRPOP" else self._do((command, key, *values))

    def brpop(self, keys: Sequence[str], timeout: float = 0) -> Any:
        (key,) = keys
        value = self._block("BRPOP", key, lambda: self._server.call("RPOP", key), timeout)
        return None if value is None else [key, value]

    def brpoplpush(self, src: str, dst: str, timeout: float = 0) -> Any:
        return self._block("BRPOPLPUSH", src, lambda: self._server.call("RPOPLPUSH", src, dst), timeout)

    def xread(self, streams: Mapping[str, str], block: int | None = None) -> Any:
        ((key, after),) = streams.items()
        found = self._block(
            "XREAD", key, lambda: self._server.call("XRANGE", key, f"({after}", "+") or None, (block or 0) / 1000
        )
        return {key: _entries(found)} if found else {}

    def pubsub(self, ignore_subscribe_messages: bool = False) -> PubSub:
        return PubSub(self, self._server, self._line)

    def close(self) -> None:
        """Do nothing."""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _block(self, what: str, key: str, pop: Callable[[], Any], timeout: float) -> Any:
        """Take an element from a list, or wait for one. It is lost if the connection breaks meanwhile."""
        found = self.ask(what, pop)
        if found is not None or timeout <= 0:
            return found
        loop = now.loop
        thread = loop.current()
        turn, taken = thread.turn, list[Any]()

        def act() -> bool:
            value = pop()
            if value is None:
                return False
            if self._line.open:
                taken.append(value)
                loop.wake(thread, turn)
            return True

        self._server.block(key, act)
        try:
            loop.wait(loop.now + timeout)
        finally:
            self._server.unblock(key, act)
        self._line.check()
        return taken[0] if taken else None


class _HasServers(Protocol):
    servers: dict[str, SimulatedRedisServer]


class DirectRedisClient(SimulatedRedis):
    """A Redis client that does not use the simulated network, so that its requests never fail."""

    def __init__(self, cluster: _HasServers) -> None:
        super().__init__(None, cluster.servers["redis"], blocking=False, repeats=0, answer_within=0)  # type: ignore[arg-type]

    def ask(self, what: str, act: Callable[[], Any], about: object = "") -> Any:
        return act()


class Script:
    """The script object that `register_script` returns."""

    def __init__(self, client: SimulatedRedis, server: SimulatedRedisServer, source: str) -> None:
        self._client, self._server, self._source = client, server, source
        # The name is in the comment at the beginning of the script itself, after the shared functions.
        self.name = script_name(source)

    def __call__(self, keys: Sequence[str], args: Iterable[Any]) -> Any:
        texts = [argument if type(argument) is str else _text(argument) for argument in args]
        return self._client.ask(self.name, lambda: self._server.script(self._source, keys, texts), texts)


class Pipeline(RedisCommands):
    """Sends several commands in one request."""

    def __init__(self, client: SimulatedRedis) -> None:
        self._client = client
        self._queued: list[tuple[Words, Callable[[Any], Any]]] = []

    def _do(self, words: Words, made: Callable[[Any], Any] = _identity) -> Any:
        self._queued.append((words, made))
        return self

    def execute(self, raise_on_error: bool = True) -> list[Any]:
        queued, self._queued = self._queued, []
        if not queued:
            return []

        def act() -> list[Any]:
            call = self._client.call
            return [made(call(*words)) for words, made in queued]

        found: list[Any] = self._client.ask(queued[0][0][0], act, queued)
        return found

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._queued = []


class PubSub:
    """Receives messages on channels. Messages are lost while the connection is cut."""

    def __init__(self, client: SimulatedRedis, server: SimulatedRedisServer, line: NetworkConnection) -> None:
        self._client, self._server, self._line = client, server, line
        self._channels: list[str] = []
        self._received: list[dict[str, Any]] = []
        self._waiter: tuple[Any, int] | None = None

    @property
    def subscribed(self) -> bool:
        return bool(self._channels)

    def subscribe(self, channel: str) -> None:
        self._client.ask("SUBSCRIBE", lambda: None)
        self._channels.append(channel)
        self._server.listen(channel, self._receive)

    def get_message(self, timeout: float = 0.0) -> dict[str, Any] | None:
        if not self._received and timeout > 0:
            loop = now.loop
            thread = loop.current()
            self._waiter = (thread, thread.turn)
            loop.wait(loop.now + (timeout if timeout < math.inf else 1.0))
            self._waiter = None
        self._line.check()
        return self._received.pop(0) if self._received else None

    def close(self) -> None:
        for channel in self._channels:
            self._server.leave(channel, self._receive)
        self._channels = []

    def _receive(self, message: str) -> None:
        if self._line.open:
            self._received.append({"type": "message", "data": message})
            if self._waiter:
                now.loop.wake(*self._waiter)


@cache
def script_name(source: str) -> str:
    """Return the name of a script of the store, from the comment at its beginning."""
    names = [line[3:].partition(": ")[0] for line in source.splitlines() if line.startswith("-- ") and ": " in line]
    return next((name for name in names if name.isidentifier() and name.islower()), "script")
