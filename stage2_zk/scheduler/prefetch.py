"""PrefetchCredits: computes each agent's window, the number of tasks that it may have beyond its slots."""

import math
from dataclasses import dataclass
from weakref import WeakKeyDictionary

from common.contracts import Candidate

PREFETCH_SECONDS = 0.1
"""How many seconds of work an agent may have in advance."""
RATE_HALF_LIFE = 0.5
"""The half-life of a measured rate, in seconds."""
MIN_MEASUREMENT_INTERVAL = 0.01
"""The shortest time over which to measure a rate, in seconds. A shorter time would exaggerate the rate."""
STALL_TIMEOUT = 0.25
"""An agent that has finished no task for this many seconds gets no tasks in advance, because its tasks take
longer now.
"""
MAX_PREFETCH_LIMIT = 1000
"""The largest window."""


@dataclass(slots=True)
class _Measurement:
    """How fast an agent finishes tasks."""

    rate: float = 0.0
    """Tasks per second."""
    measured_at: float = -math.inf
    in_flight: int = 0
    """How many tasks the agent had at that time, plus those that it has got since."""


class PrefetchCredits:
    """Measures how fast each agent finishes tasks, and computes how many tasks it may have in advance.

    An agent that finishes nothing gets no tasks in advance. So few tasks are affected if an agent dies, and no task has
    to wait behind a long one.
    """

    def __init__(self) -> None:
        self._rates: WeakKeyDictionary[Candidate, _Measurement] = WeakKeyDictionary()
        self._ended: WeakKeyDictionary[Candidate, float] = WeakKeyDictionary()
        """When each agent last finished a task, as far as is known."""
        self._changed: WeakKeyDictionary[Candidate, tuple[float, int]] = WeakKeyDictionary()
        """When each agent last had no task or finished one, and how many of its tasks are known to be long."""

    def record_assignment(self, candidate: Candidate) -> None:
        """Note that the agent got one more task, which `candidate.held` includes."""
        measurement = self._rates.get(candidate)
        if measurement is None:
            self._rates[candidate] = _Measurement(in_flight=1)
        else:
            measurement.in_flight += 1

    def record_refusal(self, candidate: Candidate) -> None:
        """Undo `record_assignment`, or the task would seem to have ended at once."""
        self._rates[candidate].in_flight -= 1

    def reset_rate(self, candidate: Candidate) -> None:
        """Discard the agent's measured rate, so that the measurement starts again."""
        self._rates.pop(candidate, None)
        self._ended.pop(candidate, None)

    def update_limit(self, candidate: Candidate, in_flight: int, now: float) -> int:
        """Return how many tasks the agent may have beyond its slots.

        `in_flight` is the number of tasks that the agent has at the monotonic time `now`.
        """
        measurement = self._rates.get(candidate) or _Measurement(in_flight=in_flight)
        if now - measurement.measured_at >= MIN_MEASUREMENT_INTERVAL:
            measurement = self._measure(candidate, measurement, in_flight, now)
            self._rates[candidate] = measurement
        # Below this rate, even one task would be more than PREFETCH_SECONDS seconds of work.
        if self._is_stalled(candidate, now) or measurement.rate < 1 / PREFETCH_SECONDS:
            return 0
        return min(MAX_PREFETCH_LIMIT, math.ceil(measurement.rate * PREFETCH_SECONDS))

    def _measure(self, candidate: Candidate, last: _Measurement, in_flight: int, now: float) -> _Measurement:
        seconds = now - last.measured_at
        finished_short_tasks = self._count_finished_short_tasks(candidate, last.in_flight, in_flight, now)
        if finished_short_tasks == 1 and self._is_stalled(candidate, now):
            # One short task among long ones shows no rate.
            rate = 0.0
        else:
            # An agent that had few tasks seems slower than it is. So a higher rate replaces the old one at once, and a
            # lower rate only slowly.
            decayed_rate = 0.5 ** (seconds / RATE_HALF_LIFE) * last.rate
            rate = max(decayed_rate, finished_short_tasks / seconds)
        if finished_short_tasks:
            self._ended[candidate] = now
        return _Measurement(rate, now, in_flight)

    def _is_stalled(self, candidate: Candidate, now: float) -> bool:
        return now - self._ended.get(candidate, -math.inf) > STALL_TIMEOUT

    def _count_finished_short_tasks(
        self, candidate: Candidate, in_flight_before: int, in_flight: int, now: float
    ) -> int:
        """Return how many short tasks have ended. Long tasks that end together would look like a high rate."""
        changed_at, long_tasks = self._changed.get(candidate, (now, 0))
        if now - changed_at > STALL_TIMEOUT:
            # No task has ended for a while, so all that are running count as long.
            long_tasks = min(in_flight_before, candidate.slots)
        ended = max(0, in_flight_before - in_flight)
        if ended or not in_flight:
            changed_at = now
        # The long tasks are assumed to have ended first.
        long_tasks_left = max(0, long_tasks - ended)
        self._changed[candidate] = changed_at, long_tasks_left
        return max(0, ended - long_tasks)
