"""Checks that one delivery of a webhook starts one run: I28."""

from collections.abc import Iterator

from common.features.stage5.teams.projects import project_fields
from common.text.formatting import json_object
from common.text.timestamps import to_seconds_or_zero
from dts_tools.doctor.history.invariants import I28, Violation
from dts_tools.doctor.history.records import TaskRecords
from dts_tools.doctor.history.trust import Lookup

REMEMBERED = 30 * 86_400.0
"""For how many seconds a repeated delivery starts nothing."""


class Deliveries:
    """Remembers the run of each delivery."""

    def __init__(self, lookup: Lookup | None = None) -> None:
        self._lookup = lookup
        self._runs: dict[tuple[str, str], tuple[str, float]] = {}

    def note(self, life: TaskRecords) -> Iterator[Violation]:
        """Remember a task, and yield a violation if its delivery has started another run, too."""
        stored = life.stored
        if stored is None or stored.delivery is None:
            return
        run = (stored.workflow or life.task_id, life.created)
        other = self._runs.get(stored.delivery, run)
        self._runs[stored.delivery] = run
        if (
            other != run
            and abs(run[1] - other[1]) < REMEMBERED
            and self._existed(stored.project, min(run[1], other[1]))
        ):
            seen = f"one delivery to the job {stored.delivery[0]} has started {other[0]} and {run[0]}"
            yield Violation(I28, life.task_id, seen, tuple(entry.raw for entry in life.entries[:1]))

    def _existed(self, project: str, at: float) -> bool:
        """Return whether today's project of this name existed then. A removed project's deliveries are forgotten."""
        if not (self._lookup and project_fields(project)):
            return True
        (entry,) = self._lookup("projects:all", project)
        return bool(entry) and to_seconds_or_zero(json_object(entry).get("since", "")) <= at

    def forget(self, before: float) -> None:
        """Forget the deliveries that no run from this time on can repeat."""
        self._runs = {delivery: run for delivery, run in self._runs.items() if run[1] >= before - REMEMBERED}
