"""Classes and functions of earlier versions that have no successor with the same behaviour. dts doesn't use them."""

import logging
import threading
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from markupsafe import Markup

from common.clock import Clock
from common.domain.errors import DtsError
from common.domain.status import Status
from common.domain.tracing import as_server
from common.features.notifications.receivers import Notify
from stage5_ops.automation.notifications.streaks import FailureStreak
from stage5_ops.base.runs import Run, shown_state
from stage5_ops.console.alarms import Alarm, is_lost, is_stopping, late, outage
from stage5_ops.console.caching_service import Stale

log = logging.getLogger("dts.api")

FRESH = 0.3
"""For how many seconds an overview is used again."""
EVERY, KEPT = 1.0, 300
"""Seconds between two samples, and how many are kept."""
OVER = 5
"""How many samples a rate is calculated from."""
MOST_UNREACHABLE = 3
"""How many unreachable agents get a banner of their own. The others are reported as lost."""
MOST_CALENDARS = 3
ARCHIVE_LATE = 300.0
"""After how many seconds a task that waits for the archive is reported, as by the alert ArchiveBacklog."""
UNWATCHED = 600.0
"""Seconds without a call of `now` after which no more samples are taken."""
ENDED = ("SUCCESS", "FAILED", "CANCELLED")


@dataclass(frozen=True, slots=True)
class Sample:
    """The state at one moment. `rate` and `failed` are tasks per second."""

    at: float
    """The monotonic time."""
    waiting: int
    running: int
    rate: float
    failed: float


class Glance:
    """Keeps the newest overview, and samples of the last minutes. Use TaskService.activity instead. Thread-safe."""

    def __init__(self, overview: Callable[[], dict[str, Any]], clock: Clock, stopping: threading.Event) -> None:
        self._overview, self._clock, self._stopping = overview, clock, stopping
        self._lock = threading.Lock()
        self._seen: dict[str, Any] = {}
        self._at = self._asked = float("-inf")
        self._samples: deque[Sample] = deque(maxlen=KEPT)
        self._before: deque[tuple[float, Mapping[str, int]]] = deque(maxlen=OVER)
        self._thread: threading.Thread | None = None

    def now(self) -> dict[str, Any]:
        """Return the overview. Raises Unavailable."""
        with self._lock:
            self._asked = self._clock.monotonic()
            if self._thread is None and not self._stopping.is_set():
                self._thread = threading.Thread(target=as_server(self._run), name="console-samples", daemon=True)
                self._thread.start()
            return self._read()

    def samples(self) -> Sequence[Sample]:
        """Return the samples, oldest first."""
        with self._lock:
            return list(self._samples)

    def _read(self) -> dict[str, Any]:
        if self._clock.monotonic() - self._at >= FRESH:
            self._seen, self._at = self._overview(), self._clock.monotonic()
        return self._seen

    def _run(self) -> None:
        while not self._clock.wait(self._stopping, EVERY):
            with self._lock:
                if self._clock.monotonic() - self._asked > UNWATCHED:
                    self._thread = None
                    return
                try:
                    self._add(self._read()["counts"])
                except DtsError as error:
                    log.debug("no sample: %s", error)
                    self._before.clear()

    def _add(self, counts: Mapping[str, int]) -> None:
        now = self._clock.monotonic()
        if self._before:
            since, before = self._before[0]
            seconds = max(0.001, now - since)
            rate = max(0, sum(counts[status] - before[status] for status in ENDED)) / seconds
            failed = max(0, counts["FAILED"] - before["FAILED"]) / seconds
            self._samples.append(Sample(now, counts["PENDING"], counts["RUNNING"], rate, failed))
        self._before.append((now, dict(counts)))


def alarms(seen: Mapping[str, Any], stale: Stale | None, now: float) -> Sequence[Alarm]:
    """Return the alarms of version 0.5.0 for an overview; the most important first."""
    if stale:
        return [outage(stale.why)]
    causes = [*_hold(seen), *_servers(seen), *_scheduling(seen), *_agents(seen, now)]
    return [*causes, *late(seen.get("late")), *_archive(seen), *_calendars(seen)]


def _hold(seen: Mapping[str, Any]) -> Iterator[Alarm]:
    if hold := seen.get("hold"):
        yield Alarm("restored" if hold["complete"] else "restore-incomplete", "")


def _servers(seen: Mapping[str, Any]) -> Iterator[Alarm]:
    away = {check["kind"]: check["why"] for check in seen["health"] if not check["ok"]}
    for kind, why in away.items():
        yield Alarm("no-server", "noleader", {"kind": kind, "why": why}, "/system")


def _scheduling(seen: Mapping[str, Any]) -> Iterator[Alarm]:
    # Without a registry, the schedulers are unknown.
    if seen["schedulers"] is not None and not seen["leader"]:
        yield Alarm("no-leader", "noleader", path="/system")
    stuck = (seen["unplaceable"] or {}).get("count")
    if stuck:
        yield Alarm("unplaceable", "tasksunplaceable", {"n": stuck}, "/tasks?status=PENDING&order=oldest")


def _agents(seen: Mapping[str, Any], now: float) -> Iterator[Alarm]:
    agents = seen["agents"]
    # Task-managers of earlier releases don't report them.
    awaited = {agent["agent"]: agent for agent in seen.get("unreachable", ())[:MOST_UNREACHABLE]}
    for name, agent in awaited.items():
        times = {"placement.unreachableSince": agent["since"], "lost.until": agent["until"]}
        yield Alarm(
            "unreachable", "agentunreachable", {"agent": name, "n": agent["tasks"]}, f"/agents/{name}/lost", times
        )
    lost = [agent["agent"] for agent in agents if is_lost(agent, now) and agent["agent"] not in awaited]
    if agents and all(agent["state"] == "gone" for agent in agents):
        yield Alarm("no-agents", "noagents", path="/agents")
    elif lost:
        yield Alarm("lost-agents", "agentsmissing", {"agents": _abbreviate(lost)}, "/agents")
    if unready := [agent["agent"] for agent in agents if agent["state"] == "unready" and not is_stopping(agent)]:
        yield Alarm("unready-agents", "agentsmissing", {"agents": _abbreviate(unready)}, "/agents")


def _archive(seen: Mapping[str, Any]) -> Iterator[Alarm]:
    if not (archive := seen.get("archive")):
        return
    waiting = {"n": archive["waiting"]}
    # A full disk still answers, but writing to it fails.
    if not all(part["ok"] for part in archive["parts"]) or (archive["why"] and archive["waiting"]):
        yield Alarm("no-archive", "archiveunavailable", waiting, "/system")
    elif archive["seconds"] > ARCHIVE_LATE:
        yield Alarm("archive-late", "archivebacklog", waiting, "/system")
    if archive["failed"]:
        yield Alarm("archive-failed", "archivebacklog", {"n": archive["failed"]}, "/system")


def _calendars(seen: Mapping[str, Any]) -> Iterator[Alarm]:
    for calendar in seen.get("calendars", ())[:MOST_CALENDARS]:
        name = "calendar-expired" if calendar["expired"] else "calendar-expires"
        yield Alarm(name, "calendarexpires", {**calendar, "n": calendar["schedules"]}, f"/calendars/{calendar['name']}")


def _abbreviate(names: Sequence[str]) -> str:
    others = len(names) - 3
    return ", ".join(names[:3]) + (f" + {others}" if others > 0 else "")


def shown_with(status: str, warnings: Sequence[object] | bool | None) -> str:
    """Return the name of a status in texts and styles, where a success with warnings has its own."""
    return shown_state({"status": status, "warnings": warnings})


def update_streak(row: FailureStreak, status: Status, notify: Notify) -> tuple[FailureStreak, str]:
    """Return the row after one more end, and the event to report: 'failed', 'recovered', 'succeeded' or ''.

    A row of failures is reported once. A success that is reported as 'recovered' is not reported again. Cancelled runs
    are neither failures nor successes.
    """
    if status is Status.FAILED:
        failures = row.failures + 1
        due = not row.reported and failures >= notify.after
        return FailureStreak(failures, row.reported or due), "failed" if due and "failed" in notify.on else ""
    if status is Status.SUCCESS:
        events = ("recovered", "succeeded") if row.reported else ("succeeded",)
        return FailureStreak(), next((event for event in events if event in notify.on), "")
    return row, ""


def format_time_of_day(then: float) -> Markup:
    """Format a time in seconds since 1970 as a time of day."""
    utc = datetime.fromtimestamp(then, UTC)
    return Markup('<time class="clock" datetime="{}">{} UTC</time>').format(
        utc.isoformat(timespec="milliseconds"), f"{utc:%H:%M:%S}"
    )


@dataclass(frozen=True, slots=True)
class Column:
    """A run in a chart. `height` is its duration, in percent of the longest."""

    task: Run
    took: float
    height: float
