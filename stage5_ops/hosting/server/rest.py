"""Lets a server that is alone with its own store rest while it has no work. Internal.

The services in TICKS then stop polling, and the store reports each change instead. Any change that is not routine wakes
them all, and so do a schedule that is nearly due, a jump of the clock and a lost connection.
"""

import threading
from collections.abc import Callable
from weakref import WeakSet

from redis import Redis

from common.clock import Clock
from common.process.service import Service, until_tick
from common.process.settings import Settings
from common.registries.polling import PollingRegistry
from common.startup.resources import Resources
from stage2_zk.scheduler.scans.schedules import ScheduleScan
from stage5_ops.hosting.server.rest_store import RESTING_HZ, USUAL_HZ, RestStore

SESSION = 60.0
"""The DTS_SESSION of such a server. No other server waits to take over, and a restarted part ends its old session."""
SETTLE = 3.0
"""Seconds between two checks whether the server is idle, and how long it must then be idle before it rests."""
LEAD = 2.0
"""How many seconds before a schedule is due the rest ends."""
HEAD_START = 0.2
"""For how many seconds the services that take work run alone after a rest, so that the scans don't delay a run."""
TICKS = {
    # These renew entries that expire, or notice changes outside the store.
    "keyring": 2.0,
    **dict.fromkeys(("live", "joined"), 4.0),
    **dict.fromkeys(("announcer", "archiver", "archive-monitor", "followers", "term-metrics"), 8.0),
    **dict.fromkeys(("purge", "recorder"), 16.0),
    # These have work only after a change in the store.
    **dict.fromkeys(("assigner", "intake", "judge", "schedules", "steps", "manager", "log-writer"), 32.0),
    **dict.fromkeys(("work-watch", "descendants", "replaced", "crashing", "commands", "silent", "warm"), 32.0),
    **dict.fromkeys(("pulse", "inventory", "joined-inventory", "unstarted", "log-figures", "settings"), 32.0),
}
"""The seconds between two steps of each resting service. They divide each other, so that services wake together."""


class Rest:
    """Whether the services of a process rest. Thread-safe."""

    def __init__(self) -> None:
        self.resting = False
        self._lock = threading.Lock()
        self._services: WeakSet[_Resting] = WeakSet()
        self._registries: WeakSet[PollingRegistry] = WeakSet()

    def resources(self, settings: Settings, client: Callable[..., Redis], member: str) -> Resources:
        """Return the resources of a boot whose services take part in this rest."""
        resources = Resources(settings, client, member)
        resources.paced = lambda service: self._paced(service, resources.clock)
        if isinstance(registry := resources.registry, PollingRegistry):
            # Polls only find expired members. A channel reports all other changes.
            registry.look_every = SESSION / 4
            with self._lock:
                self._registries.add(registry)
        return resources

    def end(self, clock: Clock) -> None:
        """Wake the services if they rest. Blocks for HEAD_START."""
        with self._lock:
            services, self.resting = list(self._services) if self.resting else [], False
        for service in services:
            if service.interrupt:
                service.wakeup.set()
        clock.wait(threading.Event(), HEAD_START if services else 0)
        for service in services:
            service.wakeup.set()

    def renew_sessions(self) -> None:
        """Renew the registrations and the leadership now. Does not block."""
        with self._lock:
            for registry in self._registries:
                registry.renew()

    def _paced(self, service: Service, clock: Clock) -> Service:
        if service.name not in TICKS:
            return service
        with self._lock:
            self._services.add(resting := _Resting(service, self, clock))
        return resting


class _Resting(Service):
    def __init__(self, service: Service, rest: Rest, clock: Clock) -> None:
        self.name, self.interrupt = service.name, service.interrupt
        self.wakeup: threading.Event = service.wakeup or threading.Event()
        self._service, self._rest, self._clock = service, rest, clock

    def step(self) -> float:
        pause, tick = self._service.step(), TICKS[self.name]
        if isinstance(self._service, ScheduleScan) and self._service.is_reviewing():
            return pause
        # Without a pause, a service has more to do, unless it has waited within its step.
        if self._rest.resting and (pause or self.interrupt):
            return pause if pause > tick else until_tick(tick, self._clock.monotonic())
        return pause

    def close(self) -> None:
        self._service.close()


class RestWatch(Service):
    """Begins and ends the rest. The store is on this machine, so it has the same clock."""

    name = "rest"

    def __init__(self, rest: Rest, resources: Resources) -> None:
        self._rest, self._clock, self._store = rest, resources.clock, RestStore(resources.store())
        self.interrupt = self._store.interrupt
        self._idle_since: float | None = None
        self._until, self._hz = 0.0, 0
        self._clock_offset = self._clock.time() - self._clock.monotonic()

    def step(self) -> float:
        idle = False
        try:
            idle = not self._clock_has_jumped() and self._stays_idle()
        finally:
            if not idle:
                self._rest.end(self._clock)
                self._store.stop_listening()
                self._idle_since = None
            # Also at the first step, because the last task-manager may have been killed during a rest.
            if (hz := RESTING_HZ if self._rest.resting else USUAL_HZ) != self._hz:
                self._hz = 0
                self._store.set_hz(hz)
                self._hz = hz
        return 0 if idle else SETTLE

    def close(self) -> None:
        self._store.stop_listening()
        self._rest.end(self._clock)

    def _stays_idle(self) -> bool:
        if self._idle_since is None:
            # Listen first, so that no change falls between the two.
            self._store.listen()
            self._idle_since, self._until = self._clock.monotonic(), self._store.next_work() - LEAD
        left = self._until - self._clock.time()
        if left <= 0 or self._store.wait_for_work(min(left, LEAD)):
            return False
        self._rest.resting = self._clock.monotonic() >= self._idle_since + SETTLE
        return True

    def _clock_has_jumped(self) -> bool:
        before, self._clock_offset = self._clock_offset, self._clock.time() - self._clock.monotonic()
        if jumped := abs(self._clock_offset - before) > 1:
            # They may have expired, as after a suspension of the machine.
            self._rest.renew_sessions()
        return jumped
