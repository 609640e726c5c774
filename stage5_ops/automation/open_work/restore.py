"""Keeps a restored system from repeating the work that the old one may have done since the backup."""

from contextlib import suppress

from common.store.tasks import TaskStore
from stage5_ops.automation.open_work.inputs.missing import Inputs
from stage5_ops.automation.open_work.keys import OPEN_LISTS
from stage5_ops.automation.open_work.model import JobWork
from stage5_ops.automation.open_work.owed.followers import follower_piece
from stage5_ops.automation.open_work.record_store import RecordStore
from stage5_ops.automation.open_work.rules.pieces import Piece
from stage5_ops.automation.open_work.rules.rule import Rule
from stage5_ops.automation.open_work.rules.rule_store import RuleChanged
from stage5_ops.automation.open_work.store import OpenWorkStore
from stage5_ops.automation.open_work.updates import ALL, Updates
from stage5_ops.base.store.jobs import read_followers


def doubt_undone_work(store: TaskStore, by: str) -> None:
    """Make all work unknown that was open, in progress or due since the backup, and that of its followers.

    Call it during the hold, before anything can start. Repeating it is safe. Raises Unavailable.
    """
    works = OpenWorkStore(store)
    updates = Updates(store)
    while updates.catch_up():
        pass
    for job_id in works.dated_job_ids():
        updates.update(job_id)
        if idle := works.doubt(job_id):
            store.cancel_runs(idle, by)
    for job_id in works.dated_job_ids():
        _doubt_followers(store, job_id, seen={job_id})


def mark_unknown_days(store: TaskStore, by: str) -> list[JobWork]:
    """Like `doubt_undone_work`, for the end of the hold. Returns all unknown work."""
    doubt_undone_work(store, by)
    works = OpenWorkStore(store)
    rows = works.of_jobs(sorted(works.job_ids(all_reasons=True)), all_reasons=True)
    for row in rows:
        unknown = [work for work in row["work"] if work["reason"] == "unknown"]
        # A row counts more work than it lists.
        row["count"] -= len(row["work"]) - len(unknown)
        row["work"] = unknown
    return [row for row in rows if row["work"]]


def _doubt_followers(store: TaskStore, job_id: str, seen: set[str]) -> None:
    """If the old system may have done a day, it may have run the followers too. `seen` ends a circle."""
    followers = [follower for follower in read_followers(store, job_id) if follower not in seen]
    if not followers:
        return
    records = RecordStore(store)
    updates = Updates(store)
    (lists,) = records.listed([job_id], OPEN_LISTS, ALL)
    found = records.of_job(job_id, (work_id for listed in lists.values() for work_id, _ in listed))
    pieces = [record.piece for record in found if record.reason == "unknown"]
    inputs = updates.inputs()
    for follower in updates.stored_rules(followers):
        due = [piece for piece in pieces if not _comes_later(inputs, follower.rule, piece)]
        # The call at the end of the hold records it with its new rule.
        with suppress(RuleChanged):
            updates.owe_follower(follower, updates.rule(job_id), due, "unknown")
        _doubt_followers(store, follower.rule.job_id, seen | {follower.rule.job_id})


def _comes_later(inputs: Inputs, follower: Rule, of_leader: Piece) -> bool:
    """Return whether the old system can't have run the follower, like that of a month which has not ended."""
    piece = follower_piece(follower, of_leader)
    return piece is not None and inputs.comes_later(follower, piece)
