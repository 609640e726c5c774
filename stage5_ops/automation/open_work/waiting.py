"""Lists the work of a follower that lacks an input, for `dts job get`."""

from collections.abc import Sequence

from common.features.stage5.teams.names import Names
from common.features.stage5.teams.scope import scope
from common.store.tasks import TaskStore
from stage5_ops.automation.open_work.inputs.changes import is_owed_by
from stage5_ops.automation.open_work.keys import OPEN_LISTS
from stage5_ops.automation.open_work.model import WaitingWork
from stage5_ops.automation.open_work.owed.followers import follower_piece
from stage5_ops.automation.open_work.record_store import RecordStore
from stage5_ops.automation.open_work.records import SETTLED, Record
from stage5_ops.automation.open_work.rules.pieces import Piece
from stage5_ops.automation.open_work.rules.rule import Rule
from stage5_ops.automation.open_work.updates import Updates

MOST_WAITING = 10


def waiting_work(store: TaskStore, job_id: str) -> list[WaitingWork]:
    """Return the oldest such work that the caller may see. Raises Unavailable."""
    updates = Updates(store)
    updates.catch_up([job_id])
    rule = updates.rule(job_id)
    if not rule.inputs:
        return []
    names = Names(store, scope())
    pieces = _unstarted(RecordStore(store), rule, names.among(rule.inputs.jobs))
    inputs = updates.inputs()
    found = []
    for piece in sorted(pieces, key=lambda piece: piece.period.label)[:MOST_WAITING]:
        missing = inputs.missing(rule, piece)
        if missing and names.among([missing.job]):
            params = dict(piece.params) if names.saw(job_id, piece.planned_at) else {}
            found.append(WaitingWork(period=piece.period.label, params=params, waitsFor=missing.document()))
    return found


def _unstarted(records: RecordStore, rule: Rule, leaders: Sequence[str]) -> list[Piece]:
    pieces = {record.piece.work_id: record.piece for record in _oldest(records, rule.job_id, ["blocked", "undone"])}
    # A piece has no record until one of its inputs is done.
    for leader in leaders:
        for record in _oldest(records, leader, [*OPEN_LISTS, "blocked"]):
            if is_owed_by(rule, record) and (piece := follower_piece(rule, record.piece)):
                pieces.setdefault(piece.work_id, piece)
    for record in records.of_job(rule.job_id, list(pieces)):
        if record.status in (*SETTLED, "running"):
            del pieces[record.piece.work_id]
    return list(pieces.values())


def _oldest(records: RecordStore, job_id: str, lists: Sequence[str]) -> list[Record]:
    (listed,) = records.listed([job_id], lists, MOST_WAITING)
    return records.of_job(job_id, [work_id for entries in listed.values() for work_id, _ in entries])
