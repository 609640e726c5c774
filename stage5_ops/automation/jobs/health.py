"""Which jobs are failing, for the lists of jobs. The rule is that of `dts status` and of notifications."""

from collections.abc import Callable, Collection
from dataclasses import dataclass

from common.process.plugins import Hook
from common.store.tasks import TaskStore


@dataclass(frozen=True, slots=True)
class Health:
    """The ids of the jobs and schedules that need a person. A separate schedule of a job counts on its own."""

    failing_jobs: Collection[str]
    failing_schedules: Collection[str]
    failing_owners: Collection[str]
    """The failing jobs, the jobs of failing schedules, and the failing schedules that have no job."""
    unrecovered: Collection[str]
    """Those whose last failure still counts, also paused ones, and the jobs of such schedules."""


READ_HEALTH = Hook[Callable[[TaskStore, frozenset[str] | None], Health]](
    "stage5_ops.automation.notifications.failing.health:read_health"
)
"""Takes some projects, or None for all. It is a hook because the rule reads the records of notifications."""
