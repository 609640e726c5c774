"""Late runs in the overview of the system, from which the console makes its banner. Internal."""

from collections.abc import Callable, Container

from common.domain.versions import LATE_AFTER
from common.service.operations import Document
from common.store.tasks import TaskStore
from stage5_ops.late_runs.operations import StoreLateRuns

NAMED = 3
"""How many late runs the banner names."""


def with_late_runs(state: Callable[[], Document], store: TaskStore, used: Container[str]) -> Callable[[], Document]:
    """Return a function that adds `late` to a task-manager's state, once lateAfter is among the `used` features."""
    runs = StoreLateRuns(store)
    return lambda: state() | ({"late": runs.late_runs(NAMED)} if LATE_AFTER in used else {})
