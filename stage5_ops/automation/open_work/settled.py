"""Finds the failed runs that no longer make their job a failing one."""

from collections.abc import Mapping

from common.features.stage5.teams.stored_run import StoredRun
from common.store.tasks import TaskStore
from stage5_ops.automation.open_work.store import OpenWorkStore
from stage5_ops.base.runs import RunRef
from stage5_ops.base.store.runs import read_runs
from stage5_ops.history.archive.reading.source import ArchiveUnavailable


def settled_runs(store: TaskStore, failed_at: Mapping[str, str]) -> set[str]:
    """Return the runs whose work was closed or done since, given their ends by their ids. Raises Unavailable."""
    if not failed_at:
        return set()
    refs = [ref for run_id in failed_at for ref in (RunRef("task", run_id), RunRef("workflow", run_id))]
    try:
        states = OpenWorkStore(store).of_runs(refs)
    except ArchiveUnavailable:
        # A needless row is better than none.
        return set()
    settled = {ref.id for ref, state in states.items() if state["closed"]}
    done_by = {ref: other for ref, state in states.items() if (other := RunRef.find(state["doneBy"] or {}))}
    ends = store.run_states(other.id for other in done_by.values())
    both = [*done_by, *done_by.values()]
    stored = read_runs(store, both, StoredRun.job_number, StoredRun.job_started_by, strict=False)
    runs = dict(zip(both, stored, strict=True))
    for ref, other in done_by.items():
        starters = {runs[ref].job_started_by, runs[other].job_started_by}
        if sum(starter.startswith("schedule:") for starter in starters) > 1:
            # No schedule ends the failures of another.
            continue
        is_newer = runs[other].job_number > runs[ref].job_number
        # An hourly job that broke at noon is failing, although it has done its day in the morning.
        ended_later = (ends[other.id].finished_at or "") > failed_at[ref.id]
        if is_newer or (states[ref]["dated"] and ended_later):
            settled.add(ref.id)
    return settled
