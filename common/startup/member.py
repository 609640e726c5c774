"""One boot of a scheduler, task-manager or task-api."""

import logging
import os
import socket
import threading
from collections.abc import Callable, Iterable, Sequence
from typing import Self

from common.process.events import ForwardingEvent
from common.process.release import release
from common.process.running import report_ready
from common.process.service import Service, ServiceHost
from common.startup.announcer import ROLES, FeatureAnnouncer
from common.startup.resources import Resources


class RegisteredProcess:
    """Registers the process, so that others see it, and runs its services. See running.Lifecycle for the methods."""

    def __init__(self, resources: Resources, role: str, services: Sequence[Service], ready: str, **info: str) -> None:
        """The services are started in this order and stopped in reverse.

        `ready` is logged after the start, and `info` is registered with the process.
        """
        self._role = role
        self._ready = ready
        self._info = {"version": release(), **info}
        self.lost: threading.Event = ForwardingEvent()
        """Set if a feature comes into use that this process lacks, or if another installation has its ZooKeeper path.

        Its next boot then refuses to start.
        """
        self._announcer: FeatureAnnouncer | None = None
        if role in ROLES:
            self._announcer = FeatureAnnouncer(
                resources.store(),
                f"{role} {resources.member}",
                self.lost,
                resources.clock,
                boot_id=resources.boot_id,
            )
            self._announcer.used = resources.used_features
            services = [
                resources.waker.tasks.subscribe(self._announcer, 0, standalone_sleep=8),
                resources.waker,
                *services,
            ]
        self.resources = resources
        self.host = ServiceHost(services, resources.clock, resources.health)

    def announcing(self, features: Iterable[str]) -> Self:
        """Add features that not every stage has (common.features.upgrades.versions). Call it before `begin`."""
        if self._announcer:
            self._announcer.features.update(features)
        return self

    def begin(self, pause: Callable[[float], bool]) -> bool:
        resources = self.resources
        registry = resources.registry
        # A task-api has no announcer, and may have no store to compare with.
        if self._announcer:
            if not resources.check_neighbours(pause, self.lost):
                return False
            self._announcer.admit()
        info = {"boot": resources.boot_id, "host": socket.gethostname(), "pid": os.getpid(), **self._info}
        if resources.settings.zookeeper:
            info["session"] = resources.settings.session
        registry.register(f"live-{self._role}s", resources.member, info)
        self.host.start()
        logging.getLogger(f"dts.{self._role}").info("ready: %s", self._ready)
        report_ready(self._role)
        return True

    def end(self) -> None:
        self.host.stop()
        self.resources.close()

    def abandon(self) -> None:
        self.host.abandon()
        self.resources.close()
