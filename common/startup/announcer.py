"""FeatureAnnouncer: stores the features of a process, and stops it if it lacks a used one."""

import logging
import threading
from contextlib import suppress

from common.clock import Clock, SystemClock
from common.domain.errors import BadSetting, Outdated, Unavailable
from common.features.upgrades.store import UPGRADE
from common.features.upgrades.versions import FEATURES, STAGE_5_FEATURES
from common.process.release import release
from common.process.service import Service
from common.startup.clock_watch import ClockWatch
from common.store.tasks import TaskStore

log = logging.getLogger("dts.features")

ROLES = ("scheduler", "manager")
ANNOUNCE_INTERVAL = 2.0
"""Seconds between two announcements."""
ANNOUNCEMENT_TTL = 15.0
"""For how many seconds an announcement counts."""


class FeatureAnnouncer(Service):
    """Renews the announcement of a scheduler or task-manager, and checks the store's clock with the same call."""

    name = "announcer"

    def __init__(
        self,
        store: TaskStore,
        process: str,
        lost: threading.Event,
        clock: Clock | None = None,
        *,
        boot_id: str = "",
    ) -> None:
        """`lost` is set if a feature comes into use that this process lacks."""
        self._store = store
        self._process = process
        self._lost = lost
        self._clock = clock or SystemClock()
        self._clock_watch = ClockWatch(store)
        self._boot_id = boot_id
        self.features = set(FEATURES)
        """The features of this process. Add to them before `admit`."""
        self.used: set[str] = set()
        """Gets the features that are in use."""

    def admit(self) -> None:
        """Raise Outdated if this process lacks a feature that is in use. If Redis is down, `step` checks it later.

        Raises BadSetting if a restore has not finished, because the next one would delete what is accepted now.
        """
        with suppress(Unavailable):
            if hold := self._store.hold():
                if not hold.complete:
                    raise BadSetting(f"data is missing in Redis: {hold.reason}")
                log.warning("%s", hold.reason)
            used = self._store.announce(self._process, self.features, ANNOUNCEMENT_TTL, boot_id=self._boot_id)
            if missing := used - self.features:
                self.close()
                if missing <= STAGE_5_FEATURES:
                    raise Outdated(
                        f"this system uses features that only stage 5 has: {', '.join(sorted(missing))}. "
                        f"Start this process with `python -m stage5_ops`. {UPGRADE}"
                    )
                raise Outdated(
                    f"this system uses features that version {release()} lacks: {', '.join(sorted(missing))}. "
                    f"Upgrade this process. {UPGRADE}"
                )

    def step(self) -> float:
        sent_at = self._clock.monotonic()
        used, reading = self._store.announce_and_watch_clock(
            self._process, self.features, ANNOUNCEMENT_TTL, boot_id=self._boot_id
        )
        self.used.update(used)
        if used - self.features:
            self._lost.set()
        return 0 if self._clock_watch.handle_reading(reading, sent_at, self._clock.monotonic()) else ANNOUNCE_INTERVAL

    def close(self) -> None:
        with suppress(Unavailable):
            self._store.announce(self._process, self.features, 0)
