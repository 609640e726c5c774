"""Poller: reads something slow or unreliable in the background, so that callers need not wait for it."""

import threading
from collections.abc import Callable
from math import inf

from common.clock import Clock
from common.domain.errors import DtsError
from common.features.queries.overview import Health
from common.process.service import SLEEP_UNTIL_WOKEN, Service

FIRST_READ_TIMEOUT = 1.0
"""How many seconds the first caller waits for a value."""
DEMAND_CHECK_INTERVAL = SLEEP_UNTIL_WOKEN
"""How long to sleep while nobody asks for the value, in seconds. The next caller wakes the poller."""
POLL_INTERVAL = 0.5
"""Seconds between two reads."""


class Poller[T](Service):
    """Calls `read` repeatedly, as long as callers ask for the value. Thread-safe."""

    def __init__(
        self,
        name: str,
        read: Callable[[], T],
        clock: Clock,
        interval: float = POLL_INTERVAL,
        first_read_timeout: float = FIRST_READ_TIMEOUT,
    ) -> None:
        """Set up a service that calls `read` every `interval` seconds, while callers keep asking for its value.

        `name` names the source in its health. A caller waits up to `first_read_timeout` seconds for a first value.
        """
        self.name = f"poller-{name}"
        self._source = name
        self._read = read
        self._clock = clock
        self._interval = interval
        self._first_read_timeout = first_read_timeout
        self._value_wanted = threading.Event()
        # Whether the poller has stopped reading, because nobody has asked for the value since the last read.
        self._sleeping = False
        self.wakeup: threading.Event = threading.Event()
        self._changed = threading.Condition()
        self._value: T | None = None
        self._error: str | None = None
        """Why the last read has failed; '' if it has succeeded, and None until the first read has ended."""
        self._ended_at = 0.0
        """When the last read ended, by the monotonic clock."""
        self._began_at = 0.0
        """When the newest read began. While it runs, this is later than `_ended_at`."""
        self._read_duration = 0.0

    def step(self) -> float:
        """Read the value again if `latest` was called since the last read began. Otherwise sleep until it is called.

        Returns the seconds until the next step.
        """
        # Announce the sleep first, and take it back if the value is wanted. In the other order, `latest` could run just
        # after the check, find the poller awake, and not wake it. The poller would then sleep through that request.
        self._sleeping = True
        if not self._value_wanted.is_set():
            return DEMAND_CHECK_INTERVAL
        self._sleeping = False
        self._value_wanted.clear()
        began_at = self._clock.monotonic()
        self._began_at = began_at
        try:
            value = self._read()
            error_text = ""
        except DtsError as error:
            value = None
            error_text = str(error)
        with self._changed:
            now = self._clock.monotonic()
            self._value = value
            self._error = error_text
            self._ended_at = now
            self._read_duration = now - began_at
            self._changed.notify_all()
        return self._interval

    def latest(self, max_age: float = inf) -> tuple[T | None, Health]:
        """Return the latest value, or None if it can't be read, together with the source's health.

        Each call also asks for another read, but usually doesn't wait for it. It waits, for up to `first_read_timeout`
        seconds, in two cases: there is no value yet, or the poller was sleeping because nobody asked, so that its value
        is older than `max_age` seconds.
        """
        last_read_ended_at = self._ended_at
        needs_new_read = self._sleeping and self._clock.monotonic() - last_read_ended_at > max_age

        def has_usable_read() -> bool:
            has_ever_read = self._error is not None
            has_new_read = self._ended_at != last_read_ended_at
            return has_ever_read and (has_new_read or not needs_new_read)

        self._value_wanted.set()
        if self._sleeping:
            self.wakeup.set()
        with self._changed:
            self._changed.wait_for(has_usable_read, self._first_read_timeout)
            return self._value, self._health()

    def _health(self) -> Health:
        """Return whether the source answers, the age of its value, and how long reading took. Needs the lock."""
        if self._error is None:  # the first read has not ended yet
            return {"name": self._source, "ok": False, "why": "no answer", "age": None, "took": None}
        now = self._clock.monotonic()
        # If a read hangs, the value may be long out of date.
        is_reading = self._began_at > self._ended_at
        hangs = is_reading and now - self._began_at > 2 * FIRST_READ_TIMEOUT
        why = self._error
        if hangs and not why:
            why = "no answer"
        age = round(now - self._ended_at, 3)
        took = round(self._read_duration, 4)
        return {"name": self._source, "ok": not why, "why": why, "age": age, "took": took}
