"""The checks of late runs for `dts doctor`. Internal."""

from collections.abc import Iterator

from common.domain.versions import LATE_AFTER
from common.process.settings import Settings
from common.store.tasks import TaskStore
from dts_tools.doctor.verdicts import CheckResult, ok, warn
from stage5_ops.late_runs.store import LateStore

SECTION = "late runs"
OVERDUE = 60.0
"""After so many seconds, a check that was not done means that no task-manager does them."""


def checks(store: TaskStore, _settings: Settings) -> Iterator[CheckResult]:
    """Yield the checks, if lateAfter is in use. Raises Unavailable."""
    if LATE_AFTER not in store.used_features():
        return
    late = LateStore(store)
    now, due = late.due(1)
    if due and now - due[0].at / 1000 > OVERDUE and not store.hold():
        yield warn("checks", "no task-manager checks whether runs are late", "start one, or read its log")
    if count := late.count_open():
        yield warn("runs", f"late and not ended: {count:,}", "`dts late` lists them")
    else:
        yield ok("runs", "none is late")
