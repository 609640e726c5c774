"""Lists the work that a person wants to close, with the work of followers that this leaves undone.

A follower has no record of a day while it waits for its leader. It gets one when the leader's work is closed, so this
module computes that record in advance.
"""

import json
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from typing import NotRequired, TypedDict

from common.domain.errors import Rejected
from common.features.stage5.jobs.parameter_values import Value
from common.store.tasks import TaskStore
from common.text.timestamps import to_seconds
from stage5_ops.automation.gaps.left_out_store import LeftOutFollower, OwedRun
from stage5_ops.automation.gaps.opening import owed_by_follower
from stage5_ops.automation.jobs.chains import Chains
from stage5_ops.automation.open_work.model import OpenWork, dates_in
from stage5_ops.automation.open_work.store import OpenWorkStore, PlannedRun

LEFT_BY_LEADER = ("not-started", "unknown")
"""The reasons that a follower's work gets when the work of its leader is closed."""


class Piece(TypedDict):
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
    doubts: NotRequired[list[str]]
    """The manual runs for its dates that may have done it, as phrases."""


def piece_of(work: OpenWork) -> Piece:
    """Return open work as a piece without leaders."""
    return Piece(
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


def jobs_of(keys: Sequence[str]) -> list[str]:
    """Return the jobs in these keys, each once."""
    return list(dict.fromkeys(key.partition("/")[0] for key in keys))


class ClosingList:
    """Use it for one call. Raises Unavailable."""

    def __init__(self, store: TaskStore, projects: frozenset[str] | None) -> None:
        self._store = store
        self._work = OpenWorkStore(store, projects)
        self._chains = Chains(store)
        self._pieces: dict[str, dict[str, Piece]] = {}
        """By job and key."""
        self._leaders: dict[str, list[str]] = defaultdict(list)
        self._followers: dict[str, list[Piece]] = defaultdict(list)

    def read(self, keys: Sequence[str]) -> list[Piece]:
        """Return those of these pieces that are open. Each is followed by the pieces that wait for it."""
        wanted = set(keys)
        job_ids = sorted(jobs_of(keys), key=lambda job_id: (len(self._chains.leaders(job_id)), job_id))
        chosen = [piece for job_id in job_ids for piece in self._of_job(job_id).values() if piece["key"] in wanted]
        listed: dict[str, Piece] = {}
        dates = {date for piece in chosen for date in _dates_of(piece)}
        linked: set[str] = set()
        for piece in chosen:
            self._link_followers(piece["jobId"], dates, linked)
            if piece["key"] not in listed:
                self._add(piece, listed)
        return list(listed.values())

    def _of_job(self, job_id: str) -> dict[str, Piece]:
        if job_id not in self._pieces:
            rows = self._work.of_jobs([job_id], all_reasons=True)
            pieces = [piece_of(work) for row in rows for work in in_order(row["work"])]
            self._pieces[job_id] = {piece["key"]: piece for piece in pieces}
        return self._pieces[job_id]

    def _add(self, piece: Piece, listed: dict[str, Piece]) -> None:
        listed[piece["key"]] = piece
        for follower in self._followers[piece["key"]]:
            # A follower that does not get the region waits for the work of both regions.
            leaders = self._leaders[follower["key"]]
            if follower["key"] not in listed and all(leader in listed for leader in leaders):
                self._add(follower | {"leaders": leaders}, listed)

    def _link_followers(self, job_id: str, dates: Collection[str], linked: set[str]) -> None:
        """Find what waits for the work of a job on these dates, down the whole chain."""
        if job_id in linked:
            return
        linked.add(job_id)
        pieces = self._of_job(job_id).values()
        leaders = [piece for piece in pieces if piece["key"] in self._leaders or _is_on(piece, dates)]
        for follower_id in self._owing_followers(job_id):
            # If a follower's definition is damaged, its leader's work can still be closed.
            with suppress(Rejected):
                for leader, follower in self._waiting(follower_id, leaders):
                    self._leaders[follower["key"]].append(leader["key"])
                    self._followers[leader["key"]].append(follower)
            self._link_followers(follower_id, dates, linked)

    def _owing_followers(self, job_id: str) -> Iterator[str]:
        """Like `owing_followers` in left_out.lua, but only those that the job can start."""
        followers = self._work.followers(job_id)
        for follower_id, rule in zip(followers, self._work.rules(followers), strict=True):
            stored = self._chains.job(follower_id)
            follows_successes = stored and stored.summary.get("after", {}).get("when") != "failure"
            if follows_successes and rule["repair"] == "all" and job_id in self._chains.leaders(follower_id):
                yield follower_id

    def _waiting(self, job_id: str, leaders: Sequence[Piece]) -> Iterator[tuple[Piece, Piece]]:
        """Yield each of the leader's pieces for which this follower has undone work, with that work."""
        runs = [self._run_after(job_id, leader) for leader in leaders]
        planned = [PlannedRun(json.loads(run.params), to_seconds(run.planned_at), run.day) for run in runs]
        states = self._work.of_planned(job_id, planned)
        (rule,) = self._work.rules([job_id])
        pieces = self._of_job(job_id)
        for leader, run, state in zip(leaders, runs, states, strict=True):
            key = f"{job_id}/{state['workId']}"
            if state["doneBy"] or state["running"] or state["closed"] or not state["dated"]:
                continue
            if key not in pieces and not self._is_newer(job_id, leader):
                params = json.loads(run.params)
                days = dates_in({name: params.get(name) for name in rule["days"]}) or leader["days"]
                pieces[key] = Piece(
                    key=key, jobId=job_id, params=params, days=days, plannedAt=run.planned_at, work=None, leaders=[]
                )
            # A follower's own failure is not a result of closing its leader.
            if key in pieces and state["reason"] in (None, *LEFT_BY_LEADER):
                yield leader, pieces[key]

    def _run_after(self, job_id: str, leader: Piece) -> OwedRun:
        """Return the run that a follower owes, given the note that `note_unstarted_followers` would write."""
        ended = {
            "job": leader["jobId"],
            "params": json.dumps(leader["params"]),
            "startedBy": "",
            "at": leader["plannedAt"],
            "planned": leader["plannedAt"],
            "lineage": json.dumps({"jobs": [leader["jobId"]]}),
        }
        return owed_by_follower(self._store, job_id, LeftOutFollower("", json.dumps(ended))).runs[0]

    def _is_newer(self, job_id: str, leader: Piece) -> bool:
        """A follower owes no work that was open before it existed."""
        stored = self._chains.job(job_id)
        return bool(stored and leader["work"] and stored.created_at > leader["work"]["failedAt"])


def _dates_of(piece: Piece) -> list[str]:
    return [day.partition("T")[0] for day in (*piece["days"], piece["plannedAt"])]


def _is_on(piece: Piece, dates: Collection[str]) -> bool:
    return any(date in dates for date in _dates_of(piece))
