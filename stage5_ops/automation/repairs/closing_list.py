"""Lists the work that a person wants to close, with the work of followers that this leaves undone.

A follower has no record of a day while it waits for its leader. It gets one when the leader's work is closed, so this
module computes that work in advance.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import TypedDict

from common.features.stage5.jobs.parameter_values import Value
from common.store.tasks import TaskStore
from stage5_ops.automation.jobs.chains import Chains
from stage5_ops.automation.open_work.model import OpenWork
from stage5_ops.automation.open_work.owed.followers import follower_piece
from stage5_ops.automation.open_work.rules.pieces import Piece
from stage5_ops.automation.open_work.store import OpenWorkStore

LEFT_BY_LEADER = ("not-started", "unknown")
"""The reasons of a follower's work that its leader has not started."""


class ClosingRow(TypedDict):
    """A piece of work that can be closed."""

    key: str
    """Like `payout/WORK_ID`."""
    jobId: str
    params: dict[str, Value]
    days: list[str]
    plannedAt: str
    work: OpenWork | None
    """None while it waits for its leader."""
    leaders: list[str]
    """The keys of the pieces that have to be closed first."""


def row_of(work: OpenWork) -> ClosingRow:
    """Return open work as a row without leaders."""
    return ClosingRow(
        key=f"{work['jobId']}/{work['workId']}",
        jobId=work["jobId"],
        params=work["params"],
        days=work["days"],
        plannedAt=work["plannedAt"],
        work=work,
        leaders=[],
    )


def in_order(work: Iterable[OpenWork]) -> list[OpenWork]:
    """Sort the work of one job by its day and then by its values, so that regions have the same order on each day."""
    return sorted(work, key=lambda one: (one["days"], str(sorted(one["params"].items())), one["plannedAt"]))


class ClosingList:
    """Use it for one call. Raises Unavailable."""

    def __init__(self, store: TaskStore, projects: frozenset[str] | None) -> None:
        self._work = OpenWorkStore(store, projects)
        self._chains = Chains(store)
        self._rows: dict[str, dict[str, ClosingRow]] = {}
        """By job and key."""
        self._pieces: dict[str, Piece] = {}
        self._leaders: dict[str, list[str]] = defaultdict(list)
        self._followers: dict[str, list[ClosingRow]] = defaultdict(list)

    def read(self, keys: Sequence[str]) -> list[ClosingRow]:
        """Return those of these pieces that are open. Each is followed by the pieces that wait for it."""
        wanted = set(keys)
        job_ids = {key.partition("/")[0] for key in keys}
        leaders_first = sorted(job_ids, key=lambda job_id: (len(self._chains.leaders(job_id)), job_id))
        chosen = [row for job_id in leaders_first for row in self._of_job(job_id).values() if row["key"] in wanted]
        listed: dict[str, ClosingRow] = {}
        linked: set[str] = set()
        for row in chosen:
            self._link_followers(row["jobId"], linked)
            if row["key"] not in listed:
                self._add(row, listed)
        return list(listed.values())

    def _of_job(self, job_id: str) -> dict[str, ClosingRow]:
        if job_id not in self._rows:
            listed = [work for job in self._work.of_jobs([job_id], all_reasons=True) for work in job["work"]]
            records = self._work.records([(job_id, work["workId"]) for work in listed])
            self._pieces |= {"/".join(key): record.piece for key, record in records.items()}
            self._rows[job_id] = {
                row["key"]: row for row in map(row_of, in_order(listed)) if row["key"] in self._pieces
            }
        return self._rows[job_id]

    def _add(self, row: ClosingRow, listed: dict[str, ClosingRow]) -> None:
        listed[row["key"]] = row
        for follower in self._followers[row["key"]]:
            # A follower that does not get the region waits for the work of both regions.
            leaders = self._leaders[follower["key"]]
            if follower["key"] not in listed and all(leader in listed for leader in leaders):
                self._add(follower | {"leaders": leaders}, listed)

    def _link_followers(self, job_id: str, linked: set[str]) -> None:
        """Find what waits for the work of a job, down the whole chain."""
        if job_id in linked:
            return
        linked.add(job_id)
        for follower_id in self._work.followers(job_id):
            if job_id not in self._chains.leaders(follower_id):
                continue
            for leader, follower in self._waiting(follower_id, self._of_job(job_id).values()):
                self._leaders[follower["key"]].append(leader["key"])
                self._followers[leader["key"]].append(follower)
            self._link_followers(follower_id, linked)

    def _waiting(self, job_id: str, leaders: Iterable[ClosingRow]) -> Iterator[tuple[ClosingRow, ClosingRow]]:
        """Yield each of the leader's rows for which this follower has undone work, with that work."""
        rule = self._work.rule(job_id)
        pairs = [(row, piece) for row in leaders if (piece := follower_piece(rule, self._pieces[row["key"]]))]
        states = self._work.of_pieces([piece for _, piece in pairs])
        rows = self._of_job(job_id)
        for (leader, piece), state in zip(pairs, states, strict=True):
            key = f"{job_id}/{piece.work_id}"
            if state["doneBy"] or state["running"] or state["closed"]:
                continue
            # A follower owes no work that was open before it existed.
            is_newer = leader["work"] and rule.created_at > max(leader["work"]["since"], leader["plannedAt"])
            if key not in rows and not is_newer:
                self._pieces[key] = piece
                rows[key] = _waiting_row(key, piece, leader)
            # A follower's own failure is not a result of closing its leader.
            if key in rows and state["reason"] in (None, *LEFT_BY_LEADER):
                yield leader, rows[key]


def _waiting_row(key: str, piece: Piece, leader: ClosingRow) -> ClosingRow:
    period = piece.period
    return ClosingRow(
        key=key,
        jobId=piece.job_id,
        params=dict(piece.params),
        days=[period.label] if period.label and not period.is_due_time else leader["days"],
        plannedAt=piece.planned_at,
        work=None,
        leaders=[],
    )
