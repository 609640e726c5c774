"""Lets services sleep while the store has no work for them, and wakes them when work arrives.

    waker.work(keys.unreachable).subscribe(scan)

While that key exists, the scan runs at its own pace. Otherwise it sleeps. See decision 33.
"""

import math
import threading
from collections.abc import Sequence
from weakref import ref

from common.clock import Clock
from common.domain.status import IN_PROGRESS
from common.process.service import Service, seconds_until_tick
from common.redis_client.key_watch import KeyWatch
from common.store.keys import Keys

POLL_INTERVAL = 4.0
"""Seconds between two polls of the store. A lost notification delays work for at most that long."""
POLL_INTERVAL_WITHOUT_NOTIFICATIONS = 0.5
MAX_IDLE_SLEEP = 32.0
"""Seconds between two steps of a service without work. Shorter sleeps divide it, so that services wake together."""
AWAKE_MARGIN = 3.0
"""For how many seconds services stay awake after their work. So a busy system wakes nobody, and is rarely checked."""
HEAD_START_SECONDS = 0.1
"""For how many seconds the services that take work run alone after a sleep, so that the scans don't delay a run."""


class WorkTracker:
    """One kind of work in the store, and the services that wait for it. Thread-safe.

    There is work while one of `keys` exists, around each time (ms) in the sorted sets `due_keys`, and after a change
    of any of these or of `change_keys`. Only notifications report changes. Services are awake for `margin`
    seconds around such moments.
    """

    def __init__(self, waker: Waker, keys: Sequence[str], due: Sequence[str], margin: float) -> None:
        self._waker = waker
        self.keys = [*keys]
        self.due_keys = [*due]
        self.default_awake_seconds = margin
        self.change_keys: list[str] = []
        self._idle = False
        self.awake_until = 0.0
        self._lock = threading.Lock()
        self.service_refs: list[ref[Service]] = []
        """Weak references, because each term of a leader has new services."""

    def subscribe(
        self, service: Service, idle_sleep: float = MAX_IDLE_SLEEP, *, standalone_sleep: float = MAX_IDLE_SLEEP
    ) -> Service:
        """Let the service sleep for `idle_sleep` seconds at a time while there is no such work, and return it.

        A standalone server monitors no other servers, so it uses `standalone_sleep` instead.
        Several kinds of work can wake one service; the last call decides when it sleeps.
        """
        waker = self._waker

        def seconds_to_sleep() -> float:
            """Return how long the service may sleep, or 0 while there is work."""
            if not self._idle:
                return 0
            if waker.is_standalone and waker.store.has_notifications:
                return standalone_sleep
            return idle_sleep

        if idle_sleep or waker.is_standalone:
            service.wakeup = service.wakeup or threading.Event()
            service.idle_rest = seconds_to_sleep
            with self._lock:
                live_references = [reference for reference in self.service_refs if reference()]
                self.service_refs = [*live_references, ref(service)]
            self.wake(AWAKE_MARGIN)
        return service

    def is_idle(self) -> bool:
        """Return whether the services may sleep."""
        return self._idle

    def wake(self, seconds: float = 0.0) -> None:
        """Wake the services that wait for this work, and keep them awake for `seconds`, or for a default time."""
        _wake_services(self.mark_active(seconds))

    def mark_active(self, seconds: float = 0.0) -> list[Service]:
        """Record that there is work. The background services that handle it stay awake for `seconds` or a default time.

        These services sleep while there is no work. If they were asleep, they are returned for the caller to wake.
        """
        with self._lock:
            deadline = self._waker.clock.monotonic() + (seconds or self.default_awake_seconds)
            self.awake_until = max(self.awake_until, deadline)
            if not self._idle:
                return []
            self._idle = False
            return self._live_services()

    def _live_services(self) -> list[Service]:
        """Return the services that wait for this work, except those that have been garbage-collected."""
        return [service for weak_reference in self.service_refs if (service := weak_reference())]

    def mark_idle(self, checked_at: float) -> None:
        """Let the services sleep, because a check of the store at the time `checked_at` has found no work for them."""
        with self._lock:
            # `mark_active` sets `awake_until` a little into the future whenever work arrives.
            # If that time is after the check, the check may have missed the work.
            may_have_missed_work = self.awake_until > checked_at
            self._idle = not may_have_missed_work

    def watched_keys(self) -> set[str]:
        return {*self.keys, *self.due_keys, *self.change_keys}


class Waker(Service):
    """Polls for the work of all services of a process. No service sleeps unless this one runs and reaches the store."""

    name = "waker"

    def __init__(self, store: KeyWatch, keys: Keys, clock: Clock) -> None:
        self.store = store
        self.clock = clock
        self.interrupt = store.interrupt
        self.is_standalone = False
        """Whether this is a server that is alone with its own store. Set it before any service is added."""
        self._works: list[WorkTracker] = []
        self.tasks = self.work(keys.pending, *sorted(map(keys.index, IN_PROGRESS)))
        """Tasks that are ready or with an agent."""
        self.schedules = self.work(keys.schedules_wakeup, due=[keys.schedules])
        """Apart from `tasks`, because a schedule is due again and again while one of its runs is queued."""

    def work(self, *keys: str, due: Sequence[str] = (), margin: float = AWAKE_MARGIN) -> WorkTracker:
        """Return a new kind of work."""
        work = WorkTracker(self, keys, due, margin)
        self._works.append(work)
        return work

    def wake_all(self) -> None:
        for work in self._works:
            work.wake(AWAKE_MARGIN)

    def step(self) -> float:
        """Poll the store, wait for changed keys until the next poll, and wake the services that wait for them."""
        had_notifications = self.store.has_notifications
        try:
            next_poll = self._poll_store()
            changed_keys = self.store.wait_for_changes(timeout=max(0.0, next_poll - self.clock.monotonic()))
        except Exception:
            self.wake_all()
            raise
        if had_notifications and not self.store.has_notifications:
            self.wake_all()
        tasks_were_idle = self.tasks.is_idle()
        to_wake = [
            service for work in self._works if changed_keys & work.watched_keys() for service in work.mark_active()
        ]
        if tasks_were_idle and not self.tasks.is_idle():
            self._give_consumers_a_head_start(to_wake)
        _wake_services(to_wake)
        return 0 if self.store.has_notifications else POLL_INTERVAL_WITHOUT_NOTIFICATIONS

    def close(self) -> None:
        self.store.close()

    after_crash = close

    def _give_consumers_a_head_start(self, services: Sequence[Service]) -> None:
        """Wake the queue consumers, and pause briefly. The caller wakes the other services afterwards.

        The pause keeps periodic scans from delaying a new task.
        """
        # Only a consumer blocks while it reads a queue, so only a consumer has a function to interrupt that read.
        consumers = [service for service in services if service.interrupt]
        _wake_services(consumers)
        self.clock.wait(threading.Event(), HEAD_START_SECONDS)  # a plain sleep: nothing sets this event

    def _poll_store(self) -> float:
        """Wake the services that have work, and let the others sleep. Returns the monotonic time of the next poll."""
        now = self.clock.monotonic()
        works = [work for work in self._works if work.service_refs]
        to_check = [work for work in works if work.awake_until <= now]
        # Ask for notifications first, so that no change falls between the check and the wait.
        self.store.watch({key for work in to_check for key in work.watched_keys()})
        has_notifications = self.store.has_notifications
        poll_times = [now + seconds_until_tick(POLL_INTERVAL, now)]
        # Without notifications, an earlier time could be added unnoticed. So any time counts as work.
        work_keys = {work: work.keys if has_notifications else work.keys + work.due_keys for work in to_check}
        has_any_work = self.store.any_exists([key for keys in work_keys.values() for key in keys])
        due_keys = [key for work in to_check for key in work.due_keys] if has_notifications else []
        due_in = self.store.seconds_until_due(due_keys)
        for work in to_check:
            next_due_in = min((due_in[key] for key in work.due_keys if key in due_in), default=math.inf)
            seconds_to_sleep = next_due_in - work.default_awake_seconds
            if has_any_work and self.store.any_exists(work_keys[work]):
                work.wake(AWAKE_MARGIN)
            elif seconds_to_sleep <= 0:
                work.wake()
            else:
                work.mark_idle(now)
                poll_times.append(self.clock.monotonic() + seconds_to_sleep)
        return min(poll_times + [work.awake_until for work in works if not work.is_idle()])


def _wake_services(services: Sequence[Service]) -> None:
    for service in services:
        if service.wakeup:
            service.wakeup.set()
