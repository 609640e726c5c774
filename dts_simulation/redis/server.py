"""A simulated Redis server. Its data and scripts are in Lua (data.lua), and it uses the virtual clock."""

from collections import defaultdict
from collections.abc import Callable, Sequence
from contextlib import suppress
from hashlib import sha1
from importlib.resources import files
from typing import Any

from lupa.luajit21 import LuaRuntime
from redis.exceptions import ResponseError

from dts_simulation.threads import WALL, now

Call = Callable[..., tuple[Any, ...]]


class _Engine:
    """The data and compiled scripts of a server. It is used again in the next run, because compiling takes time."""

    def __init__(self) -> None:
        self.data = _data()
        self.scripts: dict[str, Call] = {}


_ENGINES: defaultdict[str, _Engine] = defaultdict(_Engine)
"""The engines by server name."""


def _data() -> Any:
    runtime = LuaRuntime(encoding="utf-8", unpack_returned_tuples=True, register_eval=False, register_builtins=False)
    return runtime.execute(files(__name__.rpartition(".")[0]).joinpath("data.lua").read_text(), _sha1hex)()


def _sha1hex(text: str) -> str:
    return sha1(text.encode(), usedforsecurity=False).hexdigest()


class SimulatedRedisServer:
    """One server. Its commands take no virtual time. The network determines how long requests take."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.down = self.frozen = False
        self.starts = 1
        """How often it was started. Clients use this to notice a restart."""
        self.skew = 0.0
        """By how many seconds its clock is ahead."""
        self.late: list[Callable[[], object]] = []
        """Requests that arrived while the server was frozen."""
        self.last_script: tuple[Sequence[str], Any] = ((), None)
        """The keys and the answer of the last script, for diagrams."""
        self._data = _ENGINES[name].data
        self._data.reset()
        self._call: Call = self._data.call
        self._scripts = _ENGINES[name].scripts
        self._blocked: defaultdict[str, list[Callable[[], bool]]] = defaultdict(list)
        self._listening: defaultdict[str, list[Callable[[str], None]]] = defaultdict(list)

    @property
    def time(self) -> float:
        """The time of its clock, in seconds since 1970."""
        return WALL + now.loop.now + self.skew

    def call(self, *words: Any) -> Any:
        """Run one command. Raises ResponseError."""
        return self._answer(self._call(int((WALL + now.loop.now + self.skew) * 1e6), *words))

    def script(self, source: str, keys: Sequence[str], args: Sequence[Any]) -> Any:
        """Run a script. Raises ResponseError."""
        run = self._scripts.get(source)
        if run is None:
            run = self._scripts[source] = self._data.script(source)
        answer = self._answer(run(int((WALL + now.loop.now + self.skew) * 1e6), len(keys), *keys, *args))
        self.last_script = (keys, answer)
        return answer

    def block(self, key: str, act: Callable[[], bool]) -> None:
        """Call `act` after each push to a list, until it returns True or `unblock` is called."""
        self._blocked[key].append(act)
        self._watch(key)

    def unblock(self, key: str, act: Callable[[], bool]) -> None:
        if act in self._blocked[key]:
            self._blocked[key].remove(act)
            self._watch(key)

    def listen(self, channel: str, heard: Callable[[str], None]) -> None:
        """Call `heard` with each message on a channel."""
        self._listening[channel].append(heard)
        self._watch(channel)

    def leave(self, channel: str, heard: Callable[[str], None]) -> None:
        if heard in self._listening[channel]:
            self._listening[channel].remove(heard)
            self._watch(channel)

    def thaw(self) -> None:
        """Continue after `frozen`, and carry out the requests that have arrived meanwhile."""
        self.frozen = False
        late, self.late = self.late, []
        for act in late:
            with suppress(ResponseError):
                act()

    def _watch(self, name: str) -> None:
        self._data.watch(name, len(self._blocked[name]) + len(self._listening[name]))

    def _answer(self, row: Any) -> Any:
        signals: str = row[0] if type(row) is tuple else row
        if signals:
            if signals[0] == "!":
                raise ResponseError(signals[1:])
            self._signal(signals.split("\n"))
        first = row[1]
        if first is not True:
            return None if first is False else first
        if row[2] == len(row) - 3:
            found = list(row[3:])
            return [None if value is False else value for value in found] if False in found else found
        return _nested(row, 1)[0]

    def _signal(self, words: list[str]) -> None:
        rest = iter(words)
        for kind in rest:
            name = next(rest)
            if kind == "channel":
                message = next(rest)
                for heard in list(self._listening[name]):
                    heard(message)
                continue
            for act in list(self._blocked[name]):
                if not act():
                    break
                self.unblock(name, act)


def _nested(row: tuple[Any, ...], at: int) -> tuple[Any, int]:
    """Read one value at index `at` of a row from data.lua. Returns the value, and the index after it.

    A list is stored as True, its length, and its elements.
    """
    if row[at] is not True:
        return (None if row[at] is False else row[at]), at + 1
    count, index = row[at + 1], at + 2
    plain = row[index : index + count]
    if len(plain) == count and True not in plain and False not in plain:
        return list(plain), index + count
    found = []
    for _ in range(count):
        if row[index] is True:
            one, index = _nested(row, index)
        else:
            one = row[index]
            one, index = None if one is False else one, index + 1
        found.append(one)
    return found, index
