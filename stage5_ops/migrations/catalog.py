"""The numbered list of migrations.

To add one, write its file in `store/`, append it here, raise FORMAT in common/features/upgrades/formats.py and
FIRST_RELEASE_OF_FORMAT in common/features/stage5/outdated_agents.py, and describe it in docs/upgrade.md.

A migration must be safe to repeat, also on data that has the new format already. A process can be killed at any line,
and the next start then runs the same migration from its beginning. It must also work in a full store.
"""

from collections.abc import Callable
from dataclasses import dataclass

from common.store.tasks import TaskStore
from stage5_ops.migrations.store import (
    crontab_lines,
    epoch_and_features,
    job_order,
    job_trust,
    notification_queues,
)
from stage5_ops.migrations.store.work_records import migration as work_records

Progress = Callable[[str], object]
"""Takes a line that says how far the work is. Call it before each batch, because it raises if the work must stop."""


@dataclass(frozen=True, slots=True)
class Migration:
    """One conversion of the store."""

    format: int
    """The store's format afterwards."""
    title: str
    run: Callable[[TaskStore, Progress], None]
    """Raises Unavailable."""
    removed_keys: tuple[str, ...] = ()
    """The keys that only earlier formats have. A backup of such a store must still contain them."""


MIGRATIONS = (
    Migration(3, "the leader's epoch and the used features", epoch_and_features.migrate, epoch_and_features.KEYS),
    Migration(4, "the queues of notifications", notification_queues.migrate, notification_queues.KEYS),
    Migration(5, "the trust of jobs", job_trust.migrate),
    # Migration 9 also does the work of migration 6.
    Migration(7, "the shell of imported crontab lines", crontab_lines.migrate),
    Migration(8, "the order of runs", job_order.migrate),
    Migration(9, "the records of work", work_records.migrate, work_records.KEYS),
)
