"""Waits until a condition is true."""

import time
from collections.abc import Callable

OFTEN, SELDOM = 0.01, 0.05
"""The shortest and the longest pause between two calls, in seconds, unless the caller chooses one."""
PART = 0.05
"""Which part of the time waited so far a pause takes."""
SPARING, LONGEST = 20.0, 0.5
"""A pause takes so many times the processor time of the call before it, up to so many seconds, if that is longer."""


class WaitTimeout(AssertionError):
    """The condition did not become true in time. The message has the last value."""


def until[T](
    predicate: Callable[[], T],
    within: float = 30.0,
    every: float | None = None,
    what: str = "",
    clock: Callable[[], float] | None = None,
) -> T:
    """Call `predicate` until it returns a true value, and return that value.

    The predicate may use `assert`: an AssertionError counts as "not yet". Other errors are raised.

    Args:
        within: the time limit in seconds. The predicate is called at least once, and a last time at the end.
        every: the time between two calls, in seconds. By default it grows from 0.01 to 0.05 during the first second,
            and is longer after a call that needed much processor time.
        what: a description of the condition for the error message, which begins with "waited … for".
        clock: returns the seconds in which `within` is counted; real ones by default.

    Raises:
        WaitTimeout: after the time limit. Its message has `what` and the last value.
    """
    clock = clock or time.monotonic
    begun = clock()
    deadline = begun + within
    while True:
        late, worked = clock() >= deadline, time.thread_time()
        failed: AssertionError | None = None
        try:
            seen: T = predicate()
        except AssertionError as error:
            failed = error
        else:
            if seen:
                return seen
        if late:
            last = f"{failed}" if failed else f"{seen!r}"
            expected = what or getattr(predicate, "__name__", repr(predicate))
            raise WaitTimeout(f"waited {within:g} s for {expected}; seen last: {last}") from failed
        now = clock()
        pause = _pause(now - begun, time.thread_time() - worked) if every is None else every
        time.sleep(min(pause, max(0.0, deadline - now)))


def _pause(waited: float, worked: float) -> float:
    """Return how long to leave the processor to the programs that are waited for. All times are seconds."""
    return max(OFTEN, min(SELDOM, PART * waited), min(LONGEST, SPARING * worked, waited))
