"""Lets services sleep while the store has no work for them, and wakes them when work arrives. Internal.

    waker.work(keys.unreachable).wakes(scan)

While that key exists, the scan runs at its own pace. Otherwise its host lets it rest. See decision 33.
"""

import math
import threading
from collections.abc import Sequence
from weakref import ref

from common.clock import Clock
from common.domain.status import IN_PROGRESS
from common.process.service import Service, seconds_until_tick
from common.store.keys import Keys
from common.transports.redis.key_watch import KeyWatch

POLL_INTERVAL, POLL_INTERVAL_WITHOUT_NOTIFICATIONS = 4.0, 0.5
"""Seconds between two checks of the store. A lost hint delays work for at most POLL_INTERVAL seconds."""
MAX_IDLE_SLEEP = 32.0
"""Seconds between two steps of a service without work. Shorter rests divide it, so that services wake together."""
AWAKE_MARGIN = 3.0
"""For how many seconds services stay awake after their work. So a busy system wakes nobody, and is rarely checked."""
HEAD_START_SECONDS = 0.1
"""For how many seconds the services that take work run alone after a rest, so that the scans don't delay a run."""


class Work:
    """One kind of work in the store, and the services that wait for it. Thread-safe.

    There is work while one of `keys` exists, around each time (ms) in the sorted sets `due_keys`, and after a change of any
    of these or of `change_keys`. Only hints report changes. Services are awake for `margin` seconds around such moments.
    """

    def __init__(self, waker: "Waker", keys: Sequence[str], due: Sequence[str], margin: float) -> None:
        self._waker, self.keys, self.due_keys, self.margin = waker, [*keys], [*due], margin
        self.change_keys: list[str] = []
        self._quiet, self.awake_until = False, 0.0
        self._lock = threading.Lock()
        self.services: list[ref[Service]] = []
        """Weak references, because each term of a leader has new services."""

    def wakes(
        self, service: Service, idle_sleep: float = MAX_IDLE_SLEEP, *, standalone_sleep: float = MAX_IDLE_SLEEP
    ) -> Service:
        """Let the service rest for `idle_sleep` seconds at a time while there is no such work, and return it.

        `standalone_sleep` replaces `idle_sleep` in a server that is alone with its own store, because it monitors no other servers.
        Several kinds of work can wake one service; the last call decides when it rests.
        """
        waker = self._waker

        def idle_rest() -> float:
            if not self._quiet:
                return 0
            return standalone_sleep if waker.is_standalone and waker.store.has_notifications else idle_sleep

        if idle_sleep or waker.is_standalone:
            service.wakeup = service.wakeup or threading.Event()
            service.idle_rest = idle_rest
            with self._lock:
                self.services = [*(known for known in self.services if known()), ref(service)]
            self.wake(AWAKE_MARGIN)
        return service

    def is_idle(self) -> bool:
        """Return whether the services may rest."""
        return self._quiet

    def wake(self, seconds: float = 0.0) -> None:
        """Wake the services if they rest, and keep them awake for these seconds or for the margin."""
        _wake(self.mark_active(seconds))

    def mark_active(self, seconds: float = 0.0) -> list[Service]:
        """Like `wake`, but returns the services that the caller has to wake."""
        with self._lock:
            self.awake_until = max(self.awake_until, self._waker.clock.monotonic() + (seconds or self.margin))
            was_quiet, self._quiet = self._quiet, False
            return [service for known in self.services if (service := known())] if was_quiet else []

    def mark_idle(self, checked_at: float) -> None:
        """Let the services rest, unless they were woken during the check that found no work."""
        with self._lock:
            self._quiet = self.awake_until <= checked_at

    def watched_keys(self) -> set[str]:
        return {*self.keys, *self.due_keys, *self.change_keys}


class Waker(Service):
    """Looks for the work of all services of a process. No service rests unless this one runs and reaches the store."""

    name = "waker"

    def __init__(self, store: KeyWatch, keys: Keys, clock: Clock) -> None:
        self.store, self.clock, self.interrupt = store, clock, store.interrupt
        self.is_standalone = False
        """Whether this is a server that is alone with its own store. Set it before any service is added."""
        self._works: list[Work] = []
        self.tasks = self.work(keys.pending, *sorted(map(keys.index, IN_PROGRESS)))
        """Tasks that are ready or with an agent."""
        self.schedules = self.work(keys.schedules_wakeup, due=[keys.schedules])
        """Apart from `tasks`, because a schedule is due again and again while one of its runs is queued."""

    def work(self, *keys: str, due: Sequence[str] = (), margin: float = AWAKE_MARGIN) -> Work:
        """Return a new kind of work."""
        self._works.append(work := Work(self, keys, due, margin))
        return work

    def wake_all(self) -> None:
        for work in self._works:
            work.wake(AWAKE_MARGIN)

    def step(self) -> float:
        had_hints = self.store.has_notifications
        try:
            next_check = self._check()
            changed = self.store.wait_for_changes(timeout=max(0.0, next_check - self.clock.monotonic()))
        except Exception:
            self.wake_all()
            raise
        if had_hints and not self.store.has_notifications:
            self.wake_all()
        tasks_were_quiet = self.tasks.is_idle()
        woken = [service for work in self._works if changed & work.watched_keys() for service in work.mark_active()]
        if tasks_were_quiet and not self.tasks.is_idle():
            _wake([service for service in woken if service.interrupt])
            self.clock.wait(threading.Event(), HEAD_START_SECONDS)
        _wake(woken)
        return 0 if self.store.has_notifications else POLL_INTERVAL_WITHOUT_NOTIFICATIONS

    def close(self) -> None:
        self.store.close()

    after_crash = close

    def _check(self) -> float:
        """Decide which services may rest. Returns the monotonic time of the next check."""
        now = self.clock.monotonic()
        works = [work for work in self._works if work.services]
        unsure = [work for work in works if work.awake_until <= now]
        # Ask for hints first, so that no change falls between the check and the wait.
        self.store.watch({key for work in unsure for key in work.watched_keys()})
        hints, times = self.store.has_notifications, [now + seconds_until_tick(POLL_INTERVAL, now)]
        # Without hints, an earlier time could be added unnoticed. So any time counts as work.
        signs = {work: work.keys if hints else work.keys + work.due_keys for work in unsure}
        some = self.store.any_exists([key for keys in signs.values() for key in keys])
        left = self.store.seconds_until_due([key for work in unsure for key in work.due_keys if hints])
        for work in unsure:
            rest = min((left[key] for key in work.due_keys if key in left), default=math.inf) - work.margin
            if some and self.store.any_exists(signs[work]):
                work.wake(AWAKE_MARGIN)
            elif rest <= 0:
                work.wake()
            else:
                work.mark_idle(now)
                times.append(self.clock.monotonic() + rest)
        return min(times + [work.awake_until for work in works if not work.is_idle()])


def _wake(services: Sequence[Service]) -> None:
    for service in services:
        if service.wakeup:
            service.wakeup.set()
