"""What is wrong with the system now, and what to do about it, for the banner of all pages."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from common.domain.phrases import id_of
from common.transports.redis.errors import ERROR_TABLE, STORE_ERROR
from stage5_ops.console.caching_service import Stale
from stage5_ops.console.formats import parse_timestamp
from stage5_ops.gateway.protocol import STOPPING

LOST_FOR = 3600.0
"""For how many seconds a lost agent is reported. After that, it was probably removed on purpose."""
MOST_UNREACHABLE = 3
"""How many unreachable agents get a banner of their own. The others are reported as lost."""
MOST_CALENDARS = 3
ARCHIVE_LATE = 300.0
"""After how many seconds a task that waits for the archive is reported, as by the alert ArchiveBacklog."""


@dataclass(frozen=True, slots=True)
class Alarm:
    """Something that needs attention. Its texts are `alarm.<name>` and `alarm.<name>-do`."""

    name: str
    runbook: str
    """The section of the runbooks; '' if it has none."""
    values: Mapping[str, Any] = field(default_factory=dict)
    path: str = ""
    """The page that shows more."""
    times: Mapping[str, str] = field(default_factory=dict)
    """The id of a label -> a time to show after it."""


def alarms(seen: Mapping[str, Any], stale: Stale | None, now: float) -> Sequence[Alarm]:
    """Return what is wrong, according to an overview; the most important first."""
    if stale:
        return [outage(stale.why)]
    causes = [*_hold(seen), *_servers(seen), *_scheduling(seen), *_agents(seen, now)]
    return [*causes, *late(seen.get("late")), *_archive(seen), *_calendars(seen)]


def outage(why: str) -> Alarm:
    """Return the alarm for a call to the task-managers that failed with this message."""
    if ERROR_TABLE["MISCONF"].meaning in why:
        return Alarm("disk-full", "surveystale")
    name, runbook = ("no-store", "surveystale") if id_of(why) == STORE_ERROR else ("no-answer", "nomanagers")
    return Alarm(name, runbook, {"why": why})


def late(found: Mapping[str, Any] | None) -> list[Alarm]:
    """Return the alarm for an answer of the operation `late_runs`."""
    if not (found and found["runs"]):
        return []
    names = ", ".join(dict.fromkeys(run["job"] or run["id"] for run in found["runs"]))
    more = f" + {others}" if (others := found["open"] - len(found["runs"])) > 0 else ""
    return [Alarm("late", "runslate", {"n": found["open"], "names": names + more}, "/late")]


def _hold(seen: Mapping[str, Any]) -> Iterator[Alarm]:
    if hold := seen.get("hold"):
        yield Alarm("restored" if hold["complete"] else "restore-incomplete", "")


def _servers(seen: Mapping[str, Any]) -> Iterator[Alarm]:
    away = {one["kind"]: one["why"] for one in seen["health"] if not one["ok"]}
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
    awaited = {one["agent"]: one for one in seen.get("unreachable", ())[:MOST_UNREACHABLE]}
    for name, one in awaited.items():
        times = {"placement.unreachableSince": one["since"], "lost.until": one["until"]}
        yield Alarm(
            "unreachable", "agentunreachable", {"agent": name, "n": one["tasks"]}, f"/agents/{name}/lost", times
        )
    lost = [one["agent"] for one in agents if is_lost(one, now) and one["agent"] not in awaited]
    if agents and all(one["state"] == "gone" for one in agents):
        yield Alarm("no-agents", "noagents", path="/agents")
    elif lost:
        yield Alarm("lost-agents", "agentsmissing", {"agents": _abbreviate(lost)}, "/agents")
    if unready := [one["agent"] for one in agents if one["state"] == "unready" and not is_stopping(one)]:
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
    for one in seen.get("calendars", ())[:MOST_CALENDARS]:
        name = "calendar-expired" if one["expired"] else "calendar-expires"
        yield Alarm(name, "calendarexpires", {**one, "n": one["schedules"]}, f"/calendars/{one['name']}")


def _abbreviate(names: Sequence[str]) -> str:
    others = len(names) - 3
    return ", ".join(names[:3]) + (f" + {others}" if others > 0 else "")


def is_stopping(agent: Mapping[str, Any]) -> bool:
    """Return whether a joined agent was asked to stop, and only finishes its tasks."""
    return agent.get("unready") == STOPPING


def is_lost(agent: Mapping[str, Any], now: float) -> bool:
    """Return whether an agent disappeared lately without having stopped by itself."""
    seen = parse_timestamp(agent.get("seenAt"))
    return agent["state"] == "gone" and not agent.get("stopped") and seen is not None and now - seen < LOST_FOR
