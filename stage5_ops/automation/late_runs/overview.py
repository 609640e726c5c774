"""Late runs in the overview of the system, from which the console makes its banner."""

from collections.abc import Callable, Container

from common.features.queries.overview import Cluster
from common.features.upgrades.versions import LATE_AFTER
from common.store.tasks import TaskStore
from stage5_ops.automation.late_runs.operations import StoreLateRuns
from stage5_ops.base.overview import FullCluster, full_cluster

NAMED = 3
"""How many late runs the banner names."""


def with_late_runs(state: Callable[[], Cluster], store: TaskStore, used: Container[str]) -> Callable[[], FullCluster]:
    """Return a function that adds `late` to a task-manager's state, once lateAfter is among the `used` features."""
    runs, read = StoreLateRuns(store), full_cluster(state)

    def with_late() -> FullCluster:
        found = read()
        return found | {"late": runs.late_runs(NAMED).document()} if LATE_AFTER in used else found

    return with_late
