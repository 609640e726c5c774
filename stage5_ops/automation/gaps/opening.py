"""Turns the gaps of schedules, and the notes of other runs that did not start, into open work.

After a pause, the parameters are computed only when it has ended, because a maintenance often changes the jobs.
"""

import json
import logging
from contextlib import suppress

from common.domain.errors import Rejected
from common.features.stage5.flows.references import BadValue
from common.store.tasks import TaskStore
from common.text.timestamps import from_seconds
from stage5_ops.automation.gaps.left_out_store import LeftOutFollower, LeftOutStore, Owed, OwedRun
from stage5_ops.automation.gaps.owed_runs import owed_in_gap, owed_in_note
from stage5_ops.automation.jobs.flows.followers import RunEnd, follower_params
from stage5_ops.automation.jobs.flows.sources import Source, value_for
from stage5_ops.automation.jobs.references.checks import stored_jobs
from stage5_ops.automation.jobs.references.runs import find
from stage5_ops.automation.jobs.runs import Revision
from stage5_ops.automation.jobs.step_days import job_step_day
from stage5_ops.automation.open_work.days.gap import Gap

log = logging.getLogger("dts.open-work")


def open_left_out(store: TaskStore, job_id: str) -> None:
    """Open the work in the gaps and notes of a job. Those of a pause wait while it is paused. Raises Unavailable."""
    notes = LeftOutStore(store)
    for gap in notes.gaps(job_id):
        try:
            notes.open_gap(job_id, gap, owed_in_gap(store, job_id, Gap.decode(gap)))
        except Rejected as error:
            log.debug("a gap of %s can't be opened yet: %s", job_id, error)
    for note in notes.notes(job_id):
        left_out = note.decode()
        try:
            if isinstance(left_out, LeftOutFollower):
                notes.open(note, owed_by_follower(store, job_id, left_out))
            else:
                notes.open(note, owed_in_note(store, job_id, left_out))
        except Rejected as error:
            # The schedule can't run either, and reports that itself. The note waits until it is corrected.
            log.debug("the left-out work of %s can't be opened yet: %s", job_id, error)


def owed_by_follower(store: TaskStore, job_id: str, left_out: LeftOutFollower) -> Owed:
    """Return the run that a follower owes, because a run of its leader has not started it."""
    end = RunEnd.parse(left_out.ended)
    revision = find(stored_jobs(store), job_id)
    given = json.loads(left_out.given) if left_out.given else _given_by_leader(revision, end)
    values = follower_params(revision, given, end)
    # If the job does not take these values, the work is owed nevertheless, and a repair says why it can't run.
    params = json.dumps(values) if values else left_out.params or json.dumps(given)
    starter, _, name = end.started_by.partition(":")
    day = job_step_day(stored_jobs(store), revision.job, end.time)
    run = OwedRun(params, end.planned_at or from_seconds(end.time), day=day)
    untrusted = json.dumps(list(given) if end.untrusted else [])
    return Owed("job", name if starter == "schedule" else "", [run], given=json.dumps(given), untrusted=untrusted)


def _given_by_leader(revision: Revision, end: RunEnd) -> dict[str, object]:
    """Return what `after` gives a follower without a run to follow. It gets None for the value of a step."""
    after = revision.job.after
    given = dict(after.params) if after else {}
    for name, reference in after.references.items() if after else ():
        given[name] = None
        if reference.param:
            with suppress(BadValue):
                given[name] = value_for(reference, lambda wanted: Source(end.params.get(wanted.param)))
            if given[name] is None:
                del given[name]
    return given
