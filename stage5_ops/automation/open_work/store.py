"""Lists and closes open work, and says what has become of the work of runs."""

import json
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from functools import cache
from typing import NamedTuple

from common.domain.batches import batches
from common.domain.errors import AlreadyDone
from common.domain.status import Answer
from common.features.stage5.teams.names import Names
from common.redis_client.connect import redis_errors
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.text.name_patterns import matches
from common.text.phrases import decode_phrases
from stage5_ops.automation.open_work.documents import open_work_of, state_of
from stage5_ops.automation.open_work.keys import BATCH, CERTAIN_LISTS, DATED, OPEN_LISTS, UNFINISHED, work_key
from stage5_ops.automation.open_work.model import (
    MOST_OPEN,
    JobWork,
    OpenWork,
    RepairRule,
    RunToClose,
    UndoneWork,
    WorkState,
)
from stage5_ops.automation.open_work.owed.followers import owes_each_day
from stage5_ops.automation.open_work.record_store import RecordStore, WorkKey
from stage5_ops.automation.open_work.records import SETTLED, Record
from stage5_ops.automation.open_work.rules.definition_store import Definitions
from stage5_ops.automation.open_work.rules.pieces import Piece
from stage5_ops.automation.open_work.rules.rule import Rule
from stage5_ops.automation.open_work.run_store import pieces_of_runs
from stage5_ops.automation.open_work.updates import ALL, Updates
from stage5_ops.base.job_keys import JobKeys
from stage5_ops.base.runs import RunRef
from stage5_ops.base.store.jobs import read_followers

AGAIN_WITHIN = 300
"""For how many seconds a person may use the permission to repeat work."""


class Closed(NamedTuple):
    """The result of `close`."""

    work_ids: list[str]
    running: list[str]
    """The names of the runs whose work was not closed, because they are in progress."""


class OpenWorkStore:
    """Use it for one call. It ignores the jobs outside of `projects`. Its methods raise Unavailable."""

    def __init__(self, store: TaskStore, projects: frozenset[str] | None = None) -> None:
        self._store = store
        self._names = Names(store, projects)
        self._records = RecordStore(store)
        self._updates = Updates(store)
        self._reads = Scripts(store.redis, store.keys, f"{__package__}.scripts", only_read=True)
        self._writes = Scripts(store.redis, store.keys, f"{__package__}.scripts")
        self._known_rules: dict[str, Rule] = {}
        self._owing_followers = cache(self._read_owing_followers)

    def rule(self, job_id: str) -> Rule:
        """Return the rule of a job, or of a schedule without one. It does not check who may see it."""
        if job_id not in self._known_rules:
            self._known_rules[job_id] = self._updates.rule(job_id)
        return self._known_rules[job_id]

    def _rules_of(self, job_ids: Sequence[str]) -> dict[str, Rule]:
        """Like `rule` for many jobs, in one round trip."""
        unknown = [job_id for job_id in dict.fromkeys(job_ids) if job_id not in self._known_rules]
        for job_id, stored in zip(unknown, self._updates.stored_rules(unknown), strict=True):
            self._known_rules[job_id] = stored.rule
        return {job_id: self._known_rules[job_id] for job_id in job_ids}

    def rules(self, job_ids: Sequence[str]) -> list[RepairRule]:
        """Return the kind of each job, or schedule without a job. It does not check who may see them."""
        return [stored.rule.document() for stored in self._updates.stored_rules(job_ids)]

    def rule_of_draft(self, job_id: str, definition: Mapping[str, object]) -> Rule:
        """Return the rule that a job would have if this valid definition were saved."""
        return Definitions(self._store, self.rule, {job_id: definition}).rule(job_id)

    def job_ids(self, *, all_reasons: bool = False) -> list[str]:
        """Return the jobs that have open work, first the one that has had it longest."""
        self._updates.catch_up()
        return self._names.among(self._records.job_ids(OPEN_LISTS if all_reasons else CERTAIN_LISTS))

    def dated_job_ids(self) -> list[str]:
        """Return the jobs whose days count, in all projects."""
        with redis_errors():
            return sorted(map(str, self._store.redis.hkeys(self._store.keys.namespace + DATED)))

    def jobs_matching(self, patterns: Sequence[str], names: Sequence[str]) -> list[str]:
        """Return those names that a runner with these patterns may see. That excludes schedules without a job."""
        names = [name for name in names if matches(patterns, name)]
        with redis_errors():
            are_jobs = self._store.redis.smismember(JobKeys(self._store.keys).all, names) if names else []
        return [name for name, is_job in zip(names, are_jobs, strict=True) if is_job]

    def followers(self, job_id: str) -> list[str]:
        """Return the jobs that name this one in `after`."""
        return read_followers(self._store, job_id)

    def of_jobs(self, job_ids: Sequence[str], per_job: int = MOST_OPEN, *, all_reasons: bool = False) -> list[JobWork]:
        """Return a row for each of these jobs that has open work."""
        job_ids = self._names.among(job_ids)
        self._updates.catch_up(job_ids)
        lists = OPEN_LISTS if all_reasons else CERTAIN_LISTS
        counts = dict(zip(job_ids, self._records.counts(job_ids, lists), strict=True))
        job_ids = [job_id for job_id in job_ids if counts[job_id]]
        listed = zip(job_ids, self._records.listed(job_ids, lists, per_job), strict=True)
        found = self.read([(job_id, work_id) for job_id, ids in listed for work_id in _oldest(ids, per_job)])
        by_job = defaultdict(list)
        for work in found.values():
            by_job[work["jobId"]].append(work)
        dropped = (stored.dropped for stored in self._updates.stored_rules(list(by_job)))
        return [
            JobWork(jobId=job_id, kind=work[0]["kind"], count=counts[job_id], dropped=count, work=work)
            for (job_id, work), count in zip(by_job.items(), dropped, strict=True)
        ]

    def blocked(self, job_id: str, limit: int = ALL) -> list[Record]:
        """Return the oldest work of a follower that waits for its inputs. It does not check who may see the job."""
        return self._records.of_job(job_id, _oldest(self._records.listed([job_id], ["blocked"], limit)[0], limit))

    def read(self, keys: Sequence[WorkKey]) -> dict[WorkKey, OpenWork]:
        """Return those of these pieces of work that are open, in the same order."""
        return {key: self.open_work(record) for key, record in self.records(keys).items() if record.reason is not None}

    def records(self, keys: Sequence[WorkKey]) -> dict[WorkKey, Record]:
        """Return those of these records that exist, in the same order."""
        own = set(self._names.among(sorted({job_id for job_id, _ in keys})))
        found = self._records.read(key for key in keys if key[0] in own)
        by_job = defaultdict(list)
        for (job_id, _), record in found.items():
            by_job[job_id].append(record)
        for job_id, records in by_job.items():
            marked = self._records.with_other_successes(self.rule(job_id), records)
            found |= {(job_id, record.piece.work_id): record for record in marked}
        return found

    def has_records(self, job_id: str) -> bool:
        """Return whether any work of a job is recorded, also if the job was removed."""
        return bool(self._names.among([job_id])) and self._records.has_any(job_id)

    def open_work(self, record: Record) -> OpenWork:
        """Return the document of a record. Work that is not open yet gets the reason `cancelled`."""
        job_id = record.piece.job_id
        reason = record.reason or "cancelled"
        return open_work_of(record, reason, self.rule(job_id), self._names, self._owing_followers(job_id))

    def open_counts(self, job_ids: Sequence[str], *, all_reasons: bool = False) -> list[int]:
        """Return for each job how much of its work has failed or was left out by a pause, or is open at all."""
        return self._records.counts(job_ids, OPEN_LISTS if all_reasons else CERTAIN_LISTS)

    def of_runs(self, refs: Sequence[RunRef]) -> dict[RunRef, WorkState]:
        """Return the state of the work of these runs, also of archived ones. A step stands for its workflow.

        Runs without a piece of work are left out. `doneBy` and `running` can be the run itself.
        """
        runs = pieces_of_runs(self._store, refs, self._names, self._rules_of)
        records = self.records([(each.piece.job_id, each.piece.work_id) for each in runs.values()])
        states = {}
        for ref, (run, piece, created_at) in runs.items():
            rule = self.rule(piece.job_id)
            record = records.get((piece.job_id, piece.work_id))
            if record and not rule.is_dated:
                record = record.seen_from(created_at)
            states[ref] = state_of(rule, piece, record, run.member)
        return states

    def of_pieces(self, pieces: Sequence[Piece]) -> list[WorkState]:
        """Return the state of some work, which need not have a record."""
        keys = [(piece.job_id, piece.work_id) for piece in pieces]
        records = self.records(keys)
        return [state_of(self.rule(key[0]), piece, records.get(key)) for piece, key in zip(pieces, keys, strict=True)]

    def left_by_cancel(self, refs: Sequence[RunRef]) -> UndoneWork:
        """Return the work that stays undone if these runs are cancelled, or has since they were, and what to close."""
        found = pieces_of_runs(self._store, refs, self._names, self._rules_of)
        records = self.records([(each.piece.job_id, each.piece.work_id) for each in found.values()])
        undone = {}
        to_close = {}
        for run, piece in {each.run: each.piece for each in found.values()}.items():
            record = records.get((piece.job_id, piece.work_id))
            work = self._left_undone(record, run) if record else None
            if work:
                undone[piece.job_id, piece.work_id] = work
            elif record and self._is_unsettled_day(record):
                work = self.open_work(record)
            to_close[run] = work, "" if work else self._why_not_to_close(piece.job_id, record)
        runs = []
        for ref, each in found.items():
            work, refusal = to_close[each.run]
            runs.append(RunToClose(runId=ref.id, work=work, refusal=refusal))
        return UndoneWork(work=list(undone.values()), runs=runs)

    def refusals(self, piece_fields: Sequence[str]) -> list[AlreadyDone | None]:
        """Return what the gate would answer to new runs with these results of `piece_field`. Writes nothing."""
        asked = [text for text in piece_fields if text]
        found = [text for batch in batches(asked, BATCH) for text in self._reads.call("check_gate", "", [], batch)]
        refusals = {text: AlreadyDone(decode_phrases(why)[0]) for text, why in zip(asked, found, strict=True) if why}
        return [refusals.get(text) for text in piece_fields]

    def close(self, job_id: str, work_ids: Sequence[str] | None, note: str, by: str) -> Closed:
        """Close the work with these ids, or with None all work of the job that is listed by default."""
        self._updates.catch_up([job_id])
        if work_ids is None:
            work_ids = _oldest(self._records.listed([job_id], CERTAIN_LISTS, ALL)[0], ALL)
        records = self._records.of_job(job_id, work_ids)
        return self.close_pieces(job_id, [record.piece for record in records if self._is_closable(record)], note, by)

    def close_pieces(self, job_id: str, pieces: Sequence[Piece], note: str, by: str) -> Closed:
        """Like `close`, for work that need not have a record, like a future day."""
        result = Closed([], [])
        for batch in batches(pieces, BATCH):
            documents = json.dumps([piece.document() for piece in batch])
            closed, running = self._writes.call("close_work", by, [], [job_id, note, documents])
            result.work_ids.extend(closed)
            result.running.extend(running)
        return result

    def allow_again(self, job_id: str, work_id: str, by: str) -> Answer:
        """Let this caller start the work once more. Returns OK, or NOT_FOUND unless the job's days count."""
        self.rule(job_id)
        return Answer(self._writes.call("allow_again", by, [], [job_id, work_id, AGAIN_WITHIN]))

    def has_permit(self, job_id: str, work_id: str) -> bool:
        """Return whether somebody has just insisted on this work. The gate checks who."""
        with redis_errors():
            return bool(self._store.redis.exists(work_key(self._store.keys, job_id, f"again:{work_id}")))

    def doubt(self, job_id: str) -> list[str]:
        """Make the work unknown that was not done in the restored backup. Returns the ids of the runs to cancel."""
        work_ids = _oldest(self._records.listed([job_id], [*OPEN_LISTS, "waiting"], ALL)[0], ALL)
        inputs = self._updates.inputs()
        # The old system can't have started work whose input is still to come.
        work_ids += [
            record.piece.work_id
            for record in self.blocked(job_id)
            if not inputs.comes_later(self.rule(job_id), record.piece)
        ]
        with redis_errors():
            running = self._store.redis.zrangebylex(
                self._store.keys.namespace + UNFINISHED, f"[{job_id} ", f"({job_id}!"
            )
        work_ids = sorted({*work_ids, *(str(entry).split()[1] for entry in running)})
        found = (self._writes.call("doubt_work", "", [], [job_id, *batch]) for batch in batches(work_ids, BATCH))
        return [run_id for run_ids in found for run_id in run_ids]

    def clean_up(self, round_number: int) -> None:
        """Check one batch of the unfinished runs (clean_up.lua)."""
        with redis_errors():
            has_any = self._store.redis.exists(self._store.keys.namespace + UNFINISHED)
        if has_any:
            self._writes.call("clean_up", "", [], [round_number])

    def _left_undone(self, record: Record, run: RunRef) -> OpenWork | None:
        """Return the work of a run if it is open after a cancel. outcomes.lua decides that when the run ends."""
        if record.running.get("run") != run.member:
            is_open = record.reason is not None and record.fields.get("run", {}).get("run") == run.member
            return self.open_work(record) if is_open else None
        piece = record.piece
        rule = self.rule(piece.job_id)
        is_settled = record.settled_or_reason in SETTLED
        opens_if_begun = rule.mode == "once" or (rule.is_dated and is_settled)
        if opens_if_begun and self._reads.call("will_decide", "", [], [piece.job_id, piece.work_id, run.member]):
            return self.open_work(record) | {"reason": "unknown" if rule.mode == "once" else "cancelled"}
        is_alarm = rule.leader is not None and rule.leader.when == "failure"
        is_owed = bool(record.fields.get("owed")) and not is_settled
        return self.open_work(record) if record.reason is not None or (is_owed and not is_alarm) else None

    def _is_unsettled_day(self, record: Record) -> bool:
        return self.rule(record.piece.job_id).is_dated and record.settled_or_reason not in SETTLED

    def _is_closable(self, record: Record) -> bool:
        """Nobody owes the day of a manual run, but closing it keeps it from running. The script checks the rest."""
        is_running_day = bool(record.running) and self.rule(record.piece.job_id).is_dated
        return bool(record.fields.get("owed")) or is_running_day or self._is_unsettled_day(record)

    def _why_not_to_close(self, job_id: str, record: Record | None) -> str:
        if not self.rule(job_id).is_dated:
            return (
                f"the days of {job_id} don't count, and this run leaves no open work; a later success makes up for it"
            )
        if not record:
            return "its work has no record any more"
        return f"its work is already {record.settled_or_reason}"

    def _read_owing_followers(self, job_id: str) -> list[str]:
        return [follower for follower in self.followers(job_id) if owes_each_day(self.rule(follower))]


def _oldest(lists: Mapping[str, Iterable[tuple[str, float]]], count: int) -> list[str]:
    """Return so many ids in the order of their times. The days of a paused schedule must not hide a failure."""
    entries = sorted((name == "schedule-paused", time, work_id) for name, ids in lists.items() for work_id, time in ids)
    return [work_id for _, _, work_id in sorted(entries[:count], key=lambda entry: entry[1:])]
