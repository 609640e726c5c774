"""ArchiveMonitor: the state of the archive, as metrics and for the console."""

import threading
from collections.abc import Callable, Sequence
from functools import partial

from prometheus_client import CollectorRegistry, Gauge

from common.clock import Clock
from common.domain.tracing import as_server
from common.features.queries.overview import Health
from common.process.service import Service
from common.store.tasks import TaskStore
from stage5_ops.base.failing_services import describe
from stage5_ops.base.overview import ArchiveState, FullCluster
from stage5_ops.history.archive.parts import Part
from stage5_ops.history.archive.store.backlog import Backlog, read_backlog

LOOK_EVERY = 2.0
"""Seconds between two reads of the backlog, and between two probes."""
ANSWER_WITHIN = 10.0
"""After so many seconds without an answer, a part counts as unavailable."""


class Prober:
    """Probes a part in a thread, so that one that hangs delays neither the other nor the end of the process."""

    def __init__(self, part: Part, clock: Clock) -> None:
        self.part, self._clock = part, clock
        self._asked_at: float | None = None
        self._state = Health(name=part.name, kind=part.kind, ok=True, why="", took=None, free=None)

    def ask(self) -> None:
        """Start a probe, unless the last one still runs."""
        if self._asked_at is None:
            self._asked_at = began = self._clock.monotonic()
            threading.Thread(
                target=as_server(self._probe), args=[began], name=f"probe-{self.part.name}", daemon=True
            ).start()

    def health(self) -> Health:
        """Return the last result. Thread-safe."""
        state, asked_at = self._state, self._asked_at
        hangs = asked_at is not None and self._clock.monotonic() - asked_at > ANSWER_WITHIN
        why = state["why"] or ("no answer" if hangs else "")
        return state | {"ok": not why, "why": why}

    def _probe(self, began: float) -> None:
        try:
            self.part.probe()
            why, took = "", round(self._clock.monotonic() - began, 4)
        except Exception as error:  # noqa: BLE001  # the outermost function of its thread
            why, took = describe(error), None
        finally:
            self._asked_at = None
        self._state = self._state | {"why": why, "took": took, "free": self.part.free_bytes()}


class ArchiveMonitor(Service):
    """Reads the backlog, which is the same for all task-managers, and probes the parts from this one."""

    name = "archive-monitor"

    def __init__(self, own: CollectorRegistry, store: TaskStore, parts: Sequence[Part], clock: Clock) -> None:
        self._store, self._probers = store, [Prober(part, clock) for part in parts]
        self._backlog: Backlog | None = None
        gauge = partial(Gauge, registry=own)
        self._waiting = gauge("dts_archive_waiting", "Ended tasks that wait to be archived.")
        self._bytes = gauge("dts_archive_waiting_bytes", "Estimated output of the tasks that wait to be archived.")
        self._wait = gauge("dts_archive_wait_seconds", "How long the oldest of these tasks has waited.")
        self._failed = gauge("dts_archive_failed", "Tasks that can't be archived because of their data.")
        self._written = gauge("dts_archive_written", "Tasks archived so far; each change of one counts again.")
        self._up = gauge("dts_archive_up", "1 if this part of the archive answers this manager.", ["part"])
        self._free = gauge("dts_archive_free_bytes", "Free space on the disk of SQLite or of the folder.", ["part"])

    def step(self) -> float:
        for prober in self._probers:
            prober.ask()
            health = prober.health()
            self._up.labels(prober.part.name).set(health["ok"])
            if health["free"] is not None:
                self._free.labels(prober.part.name).set(health["free"])
        if backlog := read_backlog(self._store.redis, self._store.keys):
            self._waiting.set(backlog.tasks)
            self._bytes.set(backlog.output_bytes)
            self._wait.set(backlog.oldest_seconds)
            self._failed.set(backlog.failed)
            self._written.set(backlog.archived)
        self._backlog = backlog
        return LOOK_EVERY

    def may_idle(self) -> bool:
        return all(prober.health()["ok"] for prober in self._probers)

    def latest(self) -> ArchiveState:
        """Return the `archive` of an overview. Thread-safe; does not block."""
        backlog = self._backlog or Backlog("", 0, 0.0, 0, 0, 0, "", "")
        return backlog.state([prober.health() for prober in self._probers])

    def added_to(self, cluster: Callable[[], FullCluster]) -> Callable[[], FullCluster]:
        """Return a function like `cluster`, whose result also has the `archive`."""
        return lambda: cluster() | {"archive": self.latest()}
