"""Lays out the steps of a job across its last runs: a row for each step, and a column for each run."""

from collections.abc import Sequence
from dataclasses import dataclass

from common.domain.errors import DtsError
from common.domain.status import Status
from stage5_ops.automation.jobs.console.operations import GRID_RUNS, StoreJobYear
from stage5_ops.automation.jobs.console.usual import times_usual, usual_of
from stage5_ops.base.runs import Run
from stage5_ops.console.page_request import PageRequest
from stage5_ops.history.runs.step_results import StepResult

MOST_ROWS = 50


@dataclass(frozen=True, slots=True)
class StepRow:
    """A step with a cell for each run. The cell is None if the run did not have the step."""

    name: str
    cells: Sequence[StepResult | None]
    usual: float | None

    @property
    def title(self) -> str:
        newest = next(cell for cell in reversed(self.cells) if cell)
        return newest.get("displayName", self.name)

    @property
    def has_failed(self) -> bool:
        return any(cell and cell["state"] == Status.FAILED for cell in self.cells)

    def is_slow(self, cell: StepResult) -> bool:
        return times_usual(cell["seconds"], self.usual) is not None


@dataclass(frozen=True, slots=True)
class StepGrid:
    """The runs are sorted oldest first."""

    runs: Sequence[Run]
    rows: Sequence[StepRow]
    hidden_steps: int
    unread_runs: int


def step_grid(visit: PageRequest, job_id: str, newest: Sequence[Run]) -> StepGrid | None:
    """Return the grid for a job's newest runs; None if they have no steps, or those can't be read now."""
    workflows = [run for run in newest[:GRID_RUNS] if run.ref.kind == "workflow"]
    if not workflows:
        return None
    try:
        results = StoreJobYear.on(visit.context.service).job_steps(job_id) or {}
    except DtsError:
        return None
    runs = [run for run in reversed(workflows) if results.get(run.ref.id)]
    if not runs:
        return None
    # Steps that only older revisions have come last.
    names = dict.fromkeys(name for run in reversed(runs) for name in results[run.ref.id])
    rows = [_row(name, [results[run.ref.id].get(name) for run in runs]) for name in names]
    shown = {row.name for row in sorted(rows, key=lambda row: not row.has_failed)[:MOST_ROWS]}
    unread = max(0, len(workflows) - len(results))
    return StepGrid(runs, [row for row in rows if row.name in shown], len(rows) - len(shown), unread)


def _row(name: str, cells: Sequence[StepResult | None]) -> StepRow:
    durations = [cell["seconds"] for cell in cells if cell and cell["state"] in (Status.SUCCESS, "WARNINGS")]
    return StepRow(name, cells, usual_of(durations))
