"""Computes SVG charts: lines for the last hour or day, and bars for the attempts of a task."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from common.domain.status import Status
from common.features.queries.answers import TaskDocument
from common.features.queries.overview import Minute
from common.features.stage5.manual_waits import seconds_worked
from common.features.workflows.answers import StepDocument, WorkflowDocument
from common.text.timestamps import from_seconds, to_seconds_or_none

WIDTH, HEIGHT = 600.0, 120.0
POINTS = 96
"""The most points of a line. With more, neighbouring minutes are averaged."""
MINUTE = 60.0


@dataclass(frozen=True, slots=True)
class Line:
    """One line of a chart."""

    path: str
    area: str
    """The path of the area below the line."""


@dataclass(frozen=True, slots=True)
class Chart:
    """Lines with a common scale from 0 to `top`."""

    lines: Sequence[Line]
    top: float


def chart(minutes: Sequence[Minute], now: float, hours: int, *values: Callable[[Minute], float]) -> Chart:
    """Return a chart of the last hours, with a line for each of the values."""
    step = MINUTE * max(1, -(-60 * hours // POINTS))
    groups: dict[float, list[Minute]] = {}
    for minute in minutes:
        if now - minute["at"] <= 3600 * hours:
            groups.setdefault(minute["at"] // step * step, []).append(minute)
    lines = [[(at, sum(map(value, group)) / len(group)) for at, group in groups.items()] for value in values]
    top = _round_up(max((value for line in lines for _, value in line), default=0.0))
    return Chart([_line(line, now, 3600.0 * hours, step, top) for line in lines], top)


def _line(points: Sequence[tuple[float, float]], now: float, length: float, step: float, top: float) -> Line:
    parts: list[list[tuple[float, float]]] = []
    last = float("-inf")
    for at, value in points:
        # A line is interrupted where metrics are missing.
        if at - last > 2 * step:
            parts.append([])
        last = at
        parts[-1].append((max(0.0, WIDTH * (1 - (now - at) / length)), HEIGHT - (HEIGHT - 4) * value / top))
    # A single point would be invisible.
    drawn = [part if len(part) > 1 else [part[0], (part[0][0] + 2, part[0][1])] for part in parts]
    path = " ".join("M" + " L".join(f"{x:.1f} {y:.1f}" for x, y in part) for part in drawn)
    area = " ".join(_closed(part) for part in drawn)
    return Line(path, area)


def _closed(part: Sequence[tuple[float, float]]) -> str:
    line = " L".join(f"{x:.1f} {y:.1f}" for x, y in part)
    return f"M{part[0][0]:.1f} {HEIGHT:.0f} L{line} L{part[-1][0]:.1f} {HEIGHT:.0f} Z"


def _round_up(most: float) -> float:
    """Round up to 1, 2 or 5 times a power of ten, at least 0.1."""
    step = 0.1
    while True:
        for factor in (1, 2, 5):
            if most <= factor * step:
                return factor * step
        step *= 10


@dataclass(frozen=True, slots=True)
class Bar:
    """A part of an attempt, in percent of the task's time.

    Its kind is "given" (assigned but not started), "running", or the result in lower case.
    """

    kind: str
    x: float
    width: float


def bars(task: TaskDocument, attempts: Sequence[Mapping[str, Any]], now: float) -> list[list[Bar]]:
    """Return the bars of each attempt. The scale begins with the task's submission and ends with its end, or now."""
    begin = to_seconds_or_none(task["createdAt"]) or now
    end = to_seconds_or_none(task["finishedAt"]) or now
    scale = 100 / max(0.001, end - begin)

    def piece(kind: str, first: float | None, last: float | None) -> Iterator[Bar]:
        if first is not None:
            x = min(99.0, max(0.0, (first - begin) * scale))
            yield Bar(kind, round(x, 2), round(max(0.6, min(100 - x, ((last or end) - first) * scale)), 2))

    rows = []
    for attempt in attempts:
        given, started, ended = (to_seconds_or_none(attempt[name]) for name in ("assignedAt", "startedAt", "endedAt"))
        how = str((attempt["ended"] or {}).get("to", "RUNNING"))
        rows.append([*piece("given", given, started or ended), *piece(_kind(attempt, how), started, ended)])
    return rows


def _kind(attempt: Mapping[str, Any], how: str) -> str:
    # If the task is PENDING after an attempt, the attempt failed, or the task was taken back from the agent.
    if not attempt["ended"]:
        return "running"
    taken_back = "failed" if attempt["ended"].get("verb") == "report" else "cancelled"
    return taken_back if how == "PENDING" else how.lower()


def step_bar(task: StepDocument, workflow: WorkflowDocument, now: float) -> Bar | None:
    """Return when the task ran, on a time line from the start of its workflow that leaves out the waits for people."""
    if not task["startedAt"]:
        return None

    def position(stamp: str | None) -> float:
        return seconds_worked(workflow.get("manualWaits", ()), workflow["startedAt"], stamp or from_seconds(now)) or 0.0

    # The line ends with the last work, so that it does not grow while the run waits for an approval.
    steps = workflow.get("steps") or workflow.get("tasks", [])
    ends = [step["finishedAt"] for step in (task, *steps) if step["startedAt"]]
    scale = 100 / max(0.001, position(max(filter(None, ends)) if all(ends) else None))
    started = position(task["startedAt"])
    x = min(99.0, max(0.0, started * scale))
    width = (position(task["finishedAt"]) - started) * scale
    kind = str(task["status"]).lower() if Status(task["status"]).final else "running"
    return Bar(kind, round(x, 2), round(max(0.6, min(100 - x, width)), 2))
