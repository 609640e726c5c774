"""The virtual clock, and the threads that share it. All of them run in one real thread, in an order set by the seed.

A simulated thread is a greenlet. It runs until it waits. Then the clock jumps to the next event, and the thread that
waits for it continues. So waiting takes no real time, and the same seed always gives the same order.
"""

import math
from collections.abc import Callable
from heapq import heappop, heappush
from random import Random
from typing import Any

from greenlet import GreenletExit, getcurrent, greenlet

AWAKE_WITHIN = 0.0002
"""How long it takes at most until a woken thread continues, in seconds."""
MOST_TURNS = 5_000_000
"""The most turns of a run. If there are more, threads wake each other in an endless loop."""


class TooManyTurns(BaseException):
    """A run has too many turns. It is no Exception, so that the roles don't catch it."""


class SimulatedProcess:
    """A simulated process: threads that are frozen and killed together, and have the same wall clock."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.dead = self.frozen = False
        self.awake_since, self.awake_until = 0.0, math.inf
        self.skew = 0.0
        """Seconds by which its wall clock is ahead."""
        self.threads: dict[SimulatedThread, None] = {}
        self.parked: list[tuple[SimulatedThread, int]] = []
        """Threads that should have continued while the process was frozen, with their turns."""
        self.machine: object = None
        """The machine on which it runs, see dts_simulation.machine."""
        self.at_end: list[Callable[[], None]] = []
        """Functions to call when the process ends. They do what the kernel does then, such as closing files."""


class SimulatedThread(greenlet):  # type: ignore[misc]  # greenlet has no types
    """A simulated thread."""

    def __init__(self, run: Callable[[], None], process: SimulatedProcess, hub: greenlet) -> None:
        super().__init__(run, hub)
        self.process = process
        self.started = False
        self.turn = 0
        """How often it has continued. An event for an earlier turn is out of date, and ignored."""


class EventLoop:
    """The clock and the events of a run. `now` is the time in seconds since the run began."""

    def __init__(self, random: Random) -> None:
        self.now = 0.0
        self.random = random
        self.over = False
        self.turns = 0
        self._events: list[tuple[float, int, Any, int]] = []
        self._count = self._runs = 0
        self._hub: greenlet = getcurrent()

    def run(self, until: float = math.inf) -> None:
        """Process events until this time, or until `over` is set. Called outside of simulated threads."""
        self._hub, self.over = getcurrent(), False
        self._runs += 1
        this = self._runs

        def stop() -> None:
            self.over = self.over or this == self._runs

        self.at(until, stop)
        while self._events and not self.over:
            event = heappop(self._events)
            if event[3] >= 0:
                if (thread := self._due(event)) is not None:
                    thread.switch()
            else:
                self.now = max(self.now, event[0]) if event[0] < math.inf else self.now
                event[2]()

    def start(self, process: SimulatedProcess, run: Callable[[], None]) -> SimulatedThread:
        """Start a thread of a process."""

        def whole() -> None:
            thread.started = True
            try:
                run()
            finally:
                process.threads.pop(thread, None)

        thread = SimulatedThread(whole, process, self._hub)
        process.threads[thread] = None
        self.wake(thread, 0)
        return thread

    def at(self, time: float, act: Callable[[], object]) -> None:
        """Call `act` at this time, outside of simulated threads. It must not wait."""
        self._count += 1
        heappush(self._events, (time, self._count, act, -1))

    def wake(self, strand: SimulatedThread, turn: int) -> None:
        """Let a thread continue that has been waiting since this turn."""
        self._count += 1
        heappush(self._events, (self.now + self.random.random() * AWAKE_WITHIN, self._count, strand, turn))

    def current(self) -> SimulatedThread:
        """Return the current simulated thread."""
        thread = getcurrent()
        assert isinstance(thread, SimulatedThread), "only a simulated thread can wait"  # noqa: S101
        return thread

    def wait(self, until: float = math.inf) -> None:
        """Wait until this time, or until the current thread is woken. Meanwhile others run."""
        mine = getcurrent()
        if mine.process.dead:
            raise GreenletExit
        events = self._events
        if until < math.inf:
            until = max(until, self.now)
            if events and until < events[0][0] and not self.over:
                # There is no earlier event, so this thread continues at once.
                self.now = until
                self._count_turn(mine)
                return
            self._count += 1
            heappush(events, (until, self._count, mine, mine.turn))
        # Switch to the next thread directly, because two switches, over the hub, take twice as long.
        while events and events[0][3] >= 0 and not self.over:
            thread = self._due(heappop(events))
            if thread is mine:
                return
            # Compare with None, because a greenlet that has not started is false.
            if thread is not None:
                thread.switch()
                break
        else:
            self._hub.switch()
        if mine.process.dead:
            raise GreenletExit

    def sleep(self, seconds: float) -> None:
        """Wait for so many seconds."""
        self.wait(self.now + seconds)

    def kill(self, process: SimulatedProcess) -> None:
        """Kill a process, whatever its threads are doing. Called outside of simulated threads."""
        process.dead = True
        for thread in list(process.threads):
            if thread.started:
                # Its `finally` blocks run. They affect no others, because a dead process can't wait or send.
                thread.parent = getcurrent()
                thread.throw(GreenletExit)
        for act in process.at_end:
            act()
        process.threads.clear()

    def freeze(self, process: SimulatedProcess) -> None:
        """Suspend a process, like SIGSTOP."""
        process.frozen, process.awake_until = True, min(self.now, process.awake_until)

    def thaw(self, process: SimulatedProcess) -> None:
        """Let a frozen process continue, like SIGCONT."""
        process.frozen, process.awake_since, process.awake_until = False, self.now, math.inf
        for thread, turn in process.parked:
            self.wake(thread, turn)
        process.parked.clear()

    def _due(self, event: tuple[float, int, Any, int]) -> Any:
        """Return the thread that continues with this event. None if it is out of date, or the process can't run."""
        time, _, thread, turn = event
        process: SimulatedProcess = thread.process
        if turn != thread.turn or process.dead:
            return None
        if process.frozen:
            process.parked.append((thread, turn))
            return None
        self.now = max(self.now, time)
        self._count_turn(thread)
        return thread

    def _count_turn(self, thread: SimulatedThread) -> None:
        thread.turn += 1
        self.turns += 1
        if self.turns > MOST_TURNS:
            raise TooManyTurns(f"more than {MOST_TURNS:,} turns within {self.now:.1f} s")
