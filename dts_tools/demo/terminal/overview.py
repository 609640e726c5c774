"""Chooses what `dts look` shows, and shortens it to one screen."""

from collections.abc import Sequence
from dataclasses import replace

from dts_tools.demo.engine.scenario import AGENTS, BUS, MANAGERS, PROCESSES, QUEUES, SCHEDULERS, TASKS
from dts_tools.demo.engine.snapshot import SystemSnapshot
from dts_tools.demo.engine.texts import Texts
from dts_tools.demo.terminal.panels import MANY, MESSAGES, TOPICS, Panel, panels

TASK_PROCESSES = "task_processes"
HEADINGS = 2
"""The lines of a panel above its rows."""
ROWS = {SCHEDULERS: 3, TOPICS: 8, BUS: 4, TASKS: 3, AGENTS: 3, QUEUES: 2, MANAGERS: 2, MESSAGES: 3, TASK_PROCESSES: 2}
"""The panels by importance, with the rows that each gets before the next one gets any."""


def overview(picture: SystemSnapshot, statuses: int = MANY, phrases: Texts | None = None) -> list[Panel]:
    """Return the panels, without the states of the cluster's members: students find a fault by its symptoms."""
    shown = panels(replace(picture, members=()), statuses=statuses, phrases=phrases)
    return [replace(panel, id=TASK_PROCESSES) if panel.id == PROCESSES else panel for panel in shown]


def fit(full: Sequence[Panel], lines: int) -> list[Panel]:
    """Return the panels and rows for which `dense_drawing` needs at most so many lines."""
    if sum(HEADINGS + max(1, len(panel.rows)) for panel in full) <= lines:
        return list(full)
    needed = {panel.id: max(1, len(panel.brief(len(panel.rows)).rows)) for panel in full}
    given: dict[str, int] = {}
    for name, rows in ROWS.items():
        if name in needed and lines > HEADINGS:
            given[name] = min(rows, needed[name], lines - HEADINGS)
            lines -= HEADINGS + given[name]
    while growing := [name for name in given if given[name] < needed[name]][: max(0, lines)]:
        for name in growing:
            given[name] += 1
        lines -= len(growing)
    return [panel.brief(given[panel.id]) for panel in full if panel.id in given]
