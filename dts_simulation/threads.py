"""Replacements for the modules `threading` and `time`, which use the virtual clock."""

import math
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from dts_simulation.loop import EventLoop, SimulatedProcess, SimulatedThread

WALL = 1_800_000_000.0
"""The wall clock at the beginning of each run, in seconds since 1970."""


class _CurrentRun:
    """The current run. There is one at a time in a real process."""

    loop: EventLoop
    exchange: Any
    reach: Callable[[str], None]
    """Called at each crash point of the roles, with its name."""
    ahead = 0.0
    """By how many seconds the clocks of the store and of the journal are ahead."""


now = _CurrentRun()

Waiter = tuple[SimulatedThread, int]


def _wait_among(waiters: list[Waiter], timeout: float | None) -> bool:
    """Add the current thread to `waiters`, and wait. Returns whether it was woken, and not timed out."""
    loop = now.loop
    thread = loop.current()
    me = (thread, thread.turn)
    waiters.append(me)
    loop.wait(math.inf if timeout is None else loop.now + timeout)
    if me in waiters:
        waiters.remove(me)
        return False
    return True


def _wake(waiters: list[Waiter], count: int) -> None:
    for thread, turn in waiters[:count]:
        now.loop.wake(thread, turn)
    del waiters[:count]


class Lock:
    """threading.Lock."""

    __slots__ = ("_held", "_waiters")

    def __init__(self) -> None:
        self._held = False
        self._waiters: list[Waiter] = []

    def acquire(self, blocking: bool = True, timeout: float = -1) -> bool:
        while self._held:
            if not blocking or not _wait_among(self._waiters, None if timeout < 0 else timeout):
                return False
        self._held = True
        return True

    def release(self) -> None:
        self._held = False
        if self._waiters:
            _wake(self._waiters, 1)

    def locked(self) -> bool:
        return self._held

    def __enter__(self) -> bool:
        if self._held:
            return self.acquire()
        self._held = True
        return True

    def __exit__(self, *_: object) -> None:
        self._held = False
        if self._waiters:
            _wake(self._waiters, 1)


class Condition:
    """threading.Condition."""

    def __init__(self, lock: Lock | None = None) -> None:
        self._lock = lock or Lock()
        self._waiters: list[Waiter] = []
        self.acquire, self.release = self._lock.acquire, self._lock.release

    def __enter__(self) -> bool:
        return self._lock.__enter__()

    def __exit__(self, *_: object) -> None:
        self._lock.__exit__()

    def wait(self, timeout: float | None = None) -> bool:
        self._lock.release()
        try:
            return _wait_among(self._waiters, timeout)
        finally:
            self._lock.acquire()

    def wait_for(self, predicate: Callable[[], Any], timeout: float | None = None) -> Any:
        end = math.inf if timeout is None else now.loop.now + timeout
        while not (result := predicate()):
            left = end - now.loop.now
            if left <= 0:
                break
            self.wait(None if left == math.inf else left)
        return result

    def notify(self, n: int = 1) -> None:
        if self._waiters:
            _wake(self._waiters, n)

    def notify_all(self) -> None:
        self.notify(len(self._waiters))


class Event:
    """threading.Event."""

    def __init__(self) -> None:
        self._flag = False
        self._waiters: list[Waiter] = []

    def is_set(self) -> bool:
        return self._flag

    def set(self) -> None:
        self._flag = True
        if self._waiters:
            _wake(self._waiters, len(self._waiters))

    def clear(self) -> None:
        self._flag = False

    def wait(self, timeout: float | None = None) -> bool:
        if not self._flag:
            _wait_among(self._waiters, timeout)
        return self._flag


class BoundedSemaphore:
    """threading.BoundedSemaphore, for `with` blocks."""

    def __init__(self, value: int) -> None:
        self._left = value
        self._waiters: list[Waiter] = []

    def __enter__(self) -> None:
        while not self._left:
            _wait_among(self._waiters, None)
        self._left -= 1

    def __exit__(self, *_: object) -> None:
        self._left += 1
        _wake(self._waiters, 1)


class Thread:
    """threading.Thread. It belongs to the simulated process in which it is started."""

    def __init__(
        self,
        group: None = None,
        target: Callable[..., object] | None = None,
        name: str = "thread",
        args: Sequence[Any] = (),
        kwargs: Mapping[str, Any] | None = None,
        *,
        daemon: bool | None = None,
    ) -> None:
        self.name, self.daemon = name, daemon
        self._target, self._args, self._kwargs = target, args, kwargs or {}
        self._ended = Event()
        self.ident: int | None = None
        self._strand: SimulatedThread | None = None

    def start(self) -> None:
        self._strand = now.loop.start(now.loop.current().process, self._run)
        self._strand.thread = self
        self.ident = id(self)

    def join(self, timeout: float | None = None) -> None:
        self._ended.wait(timeout)

    def is_alive(self) -> bool:
        return self._strand is not None and not self._ended.is_set()

    def _run(self) -> None:
        try:
            if self._target:
                self._target(*self._args, **self._kwargs)
        finally:
            self._ended.set()


def current_thread() -> Any:
    """threading.current_thread."""
    return getattr(now.loop.current(), "thread", None)


class FakeThreading:
    """Replaces the module `threading`."""

    Lock, Condition, Event, Thread, BoundedSemaphore = Lock, Condition, Event, Thread, BoundedSemaphore
    current_thread = staticmethod(current_thread)


class FakeTime:
    """Replaces the module `time`."""

    @staticmethod
    def monotonic() -> float:
        return now.loop.now

    perf_counter = monotonic

    @staticmethod
    def time() -> float:
        return WALL + now.loop.now + process().skew

    @staticmethod
    def sleep(seconds: float) -> None:
        now.loop.sleep(seconds)


def process() -> SimulatedProcess:
    """Return the current simulated process."""
    return now.loop.current().process
