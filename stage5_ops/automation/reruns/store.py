"""Stores what retried runs repeat."""

from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from stage5_ops.automation.jobs.repeats import RepeatLines
from stage5_ops.base.runs import RunRef


def add_repeats(store: TaskStore, run: RunRef, lines: RepeatLines) -> None:
    """Record the repeats of a run that was just retried. Raises Unavailable."""
    scripts = Scripts(store.redis, store.keys, f"{__package__}.scripts")
    scripts.call("warn_of_repeats", "", [run.key(store.keys)], [lines.warnings, lines.notes])
