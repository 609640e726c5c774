"""PrefetchCredits: computes each agent's window, the number of tasks that it may have beyond its slots."""

import math
from weakref import WeakKeyDictionary

from common.contracts import Candidate

AHEAD = 0.1
"""How many seconds of work an agent may have in advance."""
FORGET = 0.5
"""The half-life of a measured rate, in seconds."""
SHORTEST = 0.01
"""The shortest time over which to measure a rate, in seconds. A shorter time would exaggerate the rate."""
STALLED = 0.25
"""An agent that has finished no task for this many seconds gets no tasks in advance, because its tasks take
longer now.
"""
LARGEST = 1000


class PrefetchCredits:
    """Measures how fast each agent finishes tasks, and computes how many tasks it may have in advance.

    An agent that finishes nothing gets no tasks in advance. So few tasks are affected if an agent dies, and no task has
    to wait behind a long one.
    """

    def __init__(self) -> None:
        self._rates: WeakKeyDictionary[Candidate, tuple[float, float, int]] = WeakKeyDictionary()
        """For each agent: tasks per second, the time of the measurement, and how many tasks it had then."""
        self._ended: WeakKeyDictionary[Candidate, float] = WeakKeyDictionary()
        """When each agent last finished a task, as far as is known."""
        self._changed: WeakKeyDictionary[Candidate, tuple[float, int]] = WeakKeyDictionary()
        """When each agent last had no task or lost one, and how many of its tasks are known to be long."""

    def gave(self, candidate: Candidate) -> None:
        """Note that the agent got one more task, which `candidate.held` includes."""
        rate, seen, held = self._rates.get(candidate, (0.0, -math.inf, 0))
        self._rates[candidate] = rate, seen, held + 1

    def refused(self, candidate: Candidate) -> None:
        """Undo `gave`, or the task would seem to have ended at once."""
        rate, seen, held = self._rates[candidate]
        self._rates[candidate] = rate, seen, held - 1

    def forget(self, candidate: Candidate) -> None:
        """Discard the agent's measured rate, so that the measurement starts again."""
        self._rates.pop(candidate, None)
        self._ended.pop(candidate, None)

    def window(self, candidate: Candidate, held: int, now: float) -> int:
        """Return how many tasks the agent may have beyond its slots.

        `held` is the number of tasks that the agent has at the monotonic time `now`.
        """
        rate, seen, before = self._rates.get(candidate, (0.0, -math.inf, held))
        passed = now - seen
        if passed >= SHORTEST:
            # An agent that had few tasks seems slower than it is. So a higher rate replaces the old one at once, and a
            # lower rate only slowly.
            short = self._short_ends(candidate, before, held, now)
            if short == 1 and now - self._ended.get(candidate, -math.inf) > STALLED:
                # One short task among long ones shows no rate.
                rate = 0.0
            else:
                rate = max(0.5 ** (passed / FORGET) * rate, short / passed)
            self._rates[candidate] = rate, now, held
            if short:
                self._ended[candidate] = now
        if now - self._ended.get(candidate, -math.inf) > STALLED:
            return 0
        return min(LARGEST, math.ceil(rate * AHEAD)) if rate >= 1 / AHEAD else 0

    def _short_ends(self, candidate: Candidate, before: int, held: int, now: float) -> int:
        """Return how many short tasks have ended. Long tasks that end together would look like a high rate."""
        changed, long = self._changed.get(candidate, (now, 0))
        if now - changed > STALLED:
            long = min(before, candidate.slots)
        ended = max(0, before - held)
        self._changed[candidate] = now if ended or not held else changed, max(0, long - ended)
        return max(0, ended - long)
