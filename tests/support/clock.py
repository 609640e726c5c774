"""The clock of all tests: it runs like the machine's, and a test can move it ahead.

The store's scripts, its expiring keys and each SystemClock follow it, but only in the test's own process. It is
installed by replacing methods, so no setting and no key in Redis can switch a real server to it.
"""

import functools
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import timedelta
from typing import Any

from redis import Redis

from common.clock import SystemClock
from common.store.scripts import Scripts
from dts_tools.demo.engine.in_process.clock import MovableClock
from tests.support.servers import FakeRedisServer, SharedDatabase

MINUTE = 60
HOUR = 3600
DAY = 86_400
KEY = "test-clock:skipped"
"""Has the skipped milliseconds. It exists only after a test has moved the clock."""

_MOVED_TIME = (
    "(function(real) "
    f"local micros = real[2] + 1000 * (redis.call('GET', '{KEY}') or 0) "
    "return { string.format('%d', real[1] + math.floor(micros / 1e6)), string.format('%d', micros % 1e6) } "
    "end)(redis.call('TIME'))"
)
_SKIP = f"""
local skipped = tonumber(ARGV[1])
for _, key in ipairs(redis.call('KEYS', '*')) do
  local left = redis.call('PTTL', key)
  if left > skipped then
    redis.call('PEXPIRE', key, string.format('%d', left - skipped))
  elseif left >= 0 then
    redis.call('DEL', key)
  end
end
redis.call('SET', '{KEY}', ARGV[2])
"""


class StoreClock(MovableClock):
    """The time of one test's store and services. Any thread may read it."""

    current: StoreClock | None = None
    """The clock of the test that is running."""

    def __init__(self) -> None:
        super().__init__()
        self._stores: dict[object, Redis] = {}
        """A client of each server that follows this clock."""

    @property
    def skipped(self) -> float:
        """By how many seconds it is ahead of the machine's clock."""
        return self._skipped

    def advance(self, seconds: float | timedelta) -> None:
        """Skip time. Leases that end meanwhile are gone at once, and services whose pause is over go on."""
        if isinstance(seconds, timedelta):
            seconds = seconds.total_seconds()
        assert seconds >= 0, "the clock only moves ahead"
        milliseconds = round(1000 * seconds)
        for client in list(self._stores.values()):
            client.eval(_SKIP, 0, milliseconds, round(1000 * self.skipped) + milliseconds)
        self.jump(milliseconds / 1000)

    def advance_to_midday(self) -> None:
        """Skip to the next 12:10 UTC. No full or half hour begins in the 20 minutes after that."""
        self.advance((12 * HOUR + 10 * MINUTE - self.time()) % DAY)

    def add_store(self, server: object, client: Redis) -> None:
        """Let the scripts and the expiring keys of a server follow this clock."""
        self._stores.setdefault(server, client)
        if self.skipped:
            client.set(KEY, round(1000 * self.skipped), nx=True)


@contextmanager
def new_clock(start: float | None = None) -> Iterator[StoreClock]:
    """During the block, this process follows a clock that begins at `start`, or else at the machine's time."""
    before = StoreClock.current
    clock = StoreClock()
    if start is not None:
        clock.jump(round(start - clock.time()))
    StoreClock.current = clock
    try:
        yield clock
    finally:
        StoreClock.current = before


def install_clock() -> None:
    """Let this process follow `StoreClock.current`. Nothing changes until a test moves that clock."""
    _move_system_clocks()
    _move_scripts()
    _move_clients_of(FakeRedisServer)
    _move_clients_of(SharedDatabase)


def _skipped() -> float:
    clock = StoreClock.current
    return clock.skipped if clock else 0.0


def _move_system_clocks() -> None:
    real_time = SystemClock.time
    real_monotonic = SystemClock.monotonic
    real_wait = SystemClock.wait

    def time(self: SystemClock) -> float:
        return real_time(self) + _skipped()

    def monotonic(self: SystemClock) -> float:
        return real_monotonic(self) + _skipped()

    def wait(self: SystemClock, event: threading.Event, seconds: float) -> bool:
        clock = StoreClock.current
        return clock.wait(event, seconds) if clock else real_wait(self, event, seconds)

    for method in (time, monotonic, wait):
        setattr(SystemClock, method.__name__, functools.wraps(getattr(SystemClock, method.__name__))(method))


def _move_scripts() -> None:
    """Only lib/time.lua reads the time, so one replacement in a script's text is enough."""
    real_script = Scripts._get_script

    def get_script(self: Scripts, name: str) -> Any:
        script = real_script(self, name)
        if not _skipped():
            return script
        moved_name = f"{name} on the moved clock"
        if moved_name not in self._registered:
            text = script.script.replace("redis.call('TIME')", _MOVED_TIME)
            self._registered[moved_name] = self._redis.register_script(text)
        return self._registered[moved_name]

    Scripts._get_script = get_script  # type: ignore[method-assign]


def _move_clients_of(kind: type[FakeRedisServer] | type[SharedDatabase]) -> None:
    """Each client of such a server brings the server to the clock, and shows the moved time in the command TIME."""
    real_client: Callable[..., Redis] = kind.client

    def client(server: object, **options: Any) -> Redis:
        created = real_client(server, **options)
        created.set_response_callback("TIME", _moved_time_reply)
        if clock := StoreClock.current:
            clock.add_store(server, created)
        return created

    kind.client = client  # type: ignore[assignment,method-assign]


def _moved_time_reply(reply: Any, **_: Any) -> tuple[int, int]:
    seconds, micros = map(int, reply)
    return divmod(1_000_000 * seconds + micros + round(1_000_000 * _skipped()), 1_000_000)
