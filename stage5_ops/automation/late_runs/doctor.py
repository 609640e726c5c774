"""The checks of late runs for `dts doctor`. Internal."""

from collections.abc import Iterator

from common.domain.versions import LATE_AFTER
from common.process.settings import Settings
from common.store.tasks import TaskStore
from dts_tools.doctor.verdicts import CheckResult, warn
from stage5_ops.automation.late_runs.store import LateStore

SECTION = "late runs"
OVERDUE = 60.0
"""After so many seconds, a check that was not done means that no task-manager does them."""


def checks(store: TaskStore, _settings: Settings) -> Iterator[CheckResult]:
    """Yield a warning if lateAfter is in use, but not checked. Raises Unavailable."""
    if LATE_AFTER not in store.used_features():
        return
    now, due = LateStore(store).due(1)
    if due and now - due[0].at / 1000 > OVERDUE and not store.hold():
        yield warn("checks", "no task-manager checks whether runs are late", "start one, or read its log")
