"""The trail of a task: its stored history and the log lines of all processes, sorted by time."""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO, Any

from common.text.timestamps import to_seconds_or_zero
from dts_tools.demo.engine.log_lines import LogLine, events

STORE = "store"
"""The source name of events from the task's history."""
ROLES = ("", "api", "manager", "scheduler", "agent")
"""The order of roles: as a task passes them. The store comes first, unknown roles last."""
LONGEST = 1_048_576
"""How many bytes to read at once."""


@dataclass(frozen=True, slots=True)
class LogSource:
    """A log file, and the name of its process for lines that don't have it."""

    path: str
    member: str = ""
    role: str = ""


@dataclass(frozen=True, slots=True)
class TraceEvent:
    """An event in the life of the task."""

    at: str
    who: str
    role: str
    level: str
    what: str
    attempt: int = 0
    more: Mapping[str, Any] = field(default_factory=dict)
    exception: str = ""

    @property
    def seconds(self) -> float:
        """Seconds since 1970, or 0 if the time is invalid."""
        return to_seconds_or_zero(self.at)


def sort_events(events_found: Iterable[TraceEvent]) -> list[TraceEvent]:
    """Sort events by time. Those of the same millisecond are sorted by role."""
    return sorted(events_found, key=lambda one: (one.seconds, role_position(one.role)))


def role_position(role: str) -> int:
    """Return the position of a role in the order."""
    return ROLES.index(role) if role in ROLES else len(ROLES)


def history_events(history: Sequence[Mapping[str, Any]]) -> Iterator[TraceEvent]:
    """Return the events of the task's history."""
    for entry in history:
        known = {str(name): value for name, value in entry.items()}
        at, verb, before, after = (str(known.pop(name, "")) for name in ("at", "verb", "from", "to"))
        attempt = known.pop("attempt", 0)
        what = f"{verb} → {after}" if after != before else verb
        yield TraceEvent(at, STORE, "", "info", what, attempt if isinstance(attempt, int) else 0, _short(known))


def log_events(source: LogSource, file: IO[bytes], task_id: str) -> Iterator[TraceEvent]:
    """Return all events in a log that mention the task."""
    named = re.compile(rf"(?<![\w.-]){re.escape(task_id)}(?![\w-]|\.\w)")
    for line in events(lines_with(file, task_id.encode())):
        if any(named.search(text) for text in (line.event, *_values(line))):
            yield _event(source, line, task_id)


def source_for(path: str) -> LogSource:
    """Return the source for a file."""
    return LogSource(path, "" if path == "-" else Path(path).stem)


def lines_with(file: IO[bytes], needle: bytes) -> Iterator[str]:
    """Yield lines with the task's id, and the stack traces below them. Other lines are not parsed."""
    wanted = False
    while line := file.readline(LONGEST):
        wanted = needle in line or (wanted and line.startswith(b"    "))
        if wanted:
            yield line.decode(errors="replace").rstrip("\r\n")


def _values(line: LogLine) -> Iterator[str]:
    for value in (line.fields.get("task_id"), line.fields.get("tasks")):
        yield from map(str, value) if isinstance(value, list) else [str(value)]


def _event(source: LogSource, line: LogLine, task_id: str) -> TraceEvent:
    left = ("task_id", "tasks", "attempt", "pid", "host")
    more = {name: value for name, value in line.fields.items() if name not in left}
    who, role = line.member or source.member or "?", line.role or source.role
    if more.get("agent") == who:
        del more["agent"]
    return TraceEvent(line.time, who, role, line.level, line.event, line.attempt_of(task_id), more, line.exception)


def _short(known: Mapping[str, Any]) -> dict[str, Any]:
    """Leave out details that `dts get --explain` and `--history` show."""
    return {name: value for name, value in known.items() if name not in ("why", "proof")}
