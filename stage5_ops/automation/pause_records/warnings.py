"""Warns people who start a paused job."""

from common.features.stage5.teams.scope import scope
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.automation.pause_records.store import PauseStore
from stage5_ops.automation.pause_records.texts import runs_anyway


def start_warnings(store: TaskStore, job_id: str) -> list[str]:
    """Return the warning for somebody who starts, retries or approves a run of a paused job. Raises Unavailable."""
    pause = PauseStore(store, scope()).active(job_id)
    return [phrase("pauses.named-run", "{} {}", job_id, runs_anyway(pause))] if pause else []
