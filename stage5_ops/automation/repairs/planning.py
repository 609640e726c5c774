"""Finds out what a repair would run, and what it would leave out. It writes nothing."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cache, cached_property
from typing import NamedTuple, cast

from common.domain.errors import InvalidJob
from common.features.stage5.teams.names import Names
from common.features.stage5.teams.scope import in_scope, scope
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from common.text.timestamps import to_seconds
from stage5_ops.automation.jobs.chains import Chains
from stage5_ops.automation.open_work.model import OpenWork, is_certain
from stage5_ops.automation.open_work.record_store import RecordStore, WorkKey
from stage5_ops.automation.open_work.records import Record
from stage5_ops.automation.open_work.rules.pieces import Piece
from stage5_ops.automation.pause_records.store import PauseStore
from stage5_ops.automation.repairs.causes import read_origins
from stage5_ops.automation.repairs.documents import (
    LeftOutWork,
    PlannedWork,
    RepairPlan,
    RepairReason,
    RepairWork,
    WorkList,
)
from stage5_ops.automation.repairs.index_store import Entry, WorkIndex, key_of
from stage5_ops.automation.repairs.methods import Method, Methods, read_job_runs
from stage5_ops.automation.repairs.plan_followers import fed_pieces, followers_of, notes_on_days
from stage5_ops.automation.repairs.reasons import (
    notes_on_doubts,
    notes_on_other_success,
    reason,
    why_not_open,
    why_uncertain,
)
from stage5_ops.automation.repairs.store import AGAIN, CHOSEN, DURING_PAUSE, NO_FOLLOWERS, Item, RepairStore
from stage5_ops.base.runs import RunRef
from stage5_ops.base.store.schedules import has_own_pause

MOST_ITEMS = 1000
_REASONS_IN_LIST = {
    "schedule-paused": ("schedule-paused", "unknown"),
    "undone": ("cancelled", "missed", "not-started", "schedule-changed", "outdated", "unknown"),
}


class Wanted(NamedTuple):
    """Work that a backfill asks for."""

    record: Record
    """It need not be stored. It has a run only if that may be retried."""
    decided_at: str
    """See `Item.failed_at`."""
    is_repeat: bool


class Planner:
    """For one call of the current caller. Raises Unavailable."""

    def __init__(self, store: TaskStore) -> None:
        self._store = store
        self._chains = Chains(store)
        self._work = WorkIndex(store, scope(), self._chains)
        self._paused = PauseStore(store).paused_jobs()
        self._schedule = cache(lambda schedule_id: store.schedules([schedule_id])[0])
        self._is_done_once = cache(self._read_is_done_once)
        self._started_by: dict[WorkKey, str] = {}
        """Work that will start as a follower, with the job whose repair leads to it."""

    def plan(
        self, jobs: Sequence[str], runs: Sequence[RunRef], choose: Collection[str], *, followers: bool
    ) -> RepairPlan:
        """Plan the open work of these jobs and runs; with neither, all of it. Raises InvalidJob."""
        entries = sorted(self._entries(jobs, runs), key=self._is_paused)
        wanted: dict[WorkKey, OpenWork] = {}
        plan = _empty_plan(self._choose_runs(runs, wanted))
        asked = []
        others = []
        for entry in entries:
            if _may_take(entry, choose):
                asked.append(entry.key)
            elif entry.key not in self._in_repairs:
                others.append(entry.key)
        plan["more"] = self._take([key for key in asked if key not in wanted], choose, wanted, plan)
        others = [key for key in others if key not in wanted]
        for work in self._work.read(others[:MOST_ITEMS]).values():
            self._offer(work, plan)
        if unlisted := len(others[MOST_ITEMS:]) + len(plan["notDone"][MOST_ITEMS:]):
            plan["moreNotDone"] = unlisted
        plan["notDone"] = sorted(plan["notDone"], key=lambda work: work["plannedAt"] or "")[:MOST_ITEMS]
        return self._filled(plan, wanted, followers=followers)

    def plan_chosen(self, choices: Collection[str], *, followers: bool) -> RepairPlan:
        """Plan exactly the open work with these names. Work that is not open, or not the caller's, is ignored."""
        wanted = self._work.read(sorted(set(map(key_of, choices))))
        return self._filled(_empty_plan(), wanted, followers=followers)

    def work_list(
        self, jobs: Sequence[str], runs: Sequence[RunRef], only: Collection[str] | None, *, followers: bool
    ) -> WorkList:
        """Plan the work of these jobs and runs with any reason, or else `only` that with these names.

        If it does not all fit into one repair, failures come first, so that old missed days don't hide them.
        """
        entries = self._entries(jobs, runs) if only is None else self._work.named(only)
        wanted: dict[WorkKey, OpenWork] = {}
        plan = _empty_plan(self._choose_runs(runs, wanted))
        entries.sort(key=lambda entry: (self._is_paused(entry), not entry.may_be_certain))
        wanted |= self._work.read([entry.key for entry in entries[:MOST_ITEMS]])
        plan["more"] = len(entries[MOST_ITEMS:])
        origins = read_origins(self._store, wanted.values())
        return WorkList(plan=self._filled(plan, wanted, followers=followers), origins=origins)

    def plan_pieces(self, wanted: Sequence[Wanted], *, followers: bool) -> tuple[RepairPlan, list[Item]]:
        """Plan the work of a backfill in this order. Returns the plan, and the items of its runs."""
        records = {(each.record.piece.job_id, each.record.piece.work_id): each.record for each in wanted}
        works = {key: self._work.open_work(record) for key, record in records.items()}
        items = []
        for each, work in zip(wanted, works.values(), strict=True):
            item = self._item(work, followers=followers)
            options = {AGAIN: each.is_repeat, NO_FOLLOWERS: not followers, DURING_PAUSE: item.job_id in self._paused}
            chosen = [option for option, applies in options.items() if applies]
            items.append(replace(item, failed_at=each.decided_at, piece=each.record.piece.document(), options=chosen))
        plan = _empty_plan()
        return plan, self._add_all(items, works, records, plan)

    def _entries(self, jobs: Sequence[str], runs: Sequence[RunRef]) -> list[Entry]:
        """Return the work of these jobs; with neither jobs nor runs, all of it. Raises InvalidJob."""
        own = set(Names(self._store, scope()).among(jobs))
        for job_id in jobs:
            exists = self._chains.job(job_id) or self._schedule(job_id)
            if job_id not in own or not (exists or self._work.entries([job_id])):
                raise InvalidJob(phrase("repairs.no-job", "there is no job or schedule {}", repr(job_id)))
        return self._work.entries(jobs if jobs or runs else self._work.job_ids(all_reasons=True))

    def _is_paused(self, entry: Entry) -> bool:
        """The days of a long pause must not take the places of work that can run."""
        return entry.key[0] in self._paused

    def _take(
        self, keys: list[WorkKey], choose: Collection[str], wanted: dict[WorkKey, OpenWork], plan: RepairPlan
    ) -> int:
        """Add the first work that is certain or chosen to `wanted`, until that is full. Returns how much remains."""
        while keys and (free := MOST_ITEMS - len(wanted)) > 0:
            for key, work in self._work.read(keys[:free]).items():
                if is_certain(work) or work["reason"] in choose or "/".join(key) in choose:
                    wanted[key] = work
                else:
                    self._offer(work, plan)
            keys = keys[free:]
        return len(keys)

    def _offer(self, work: OpenWork, plan: RepairPlan) -> None:
        """List work that runs only if a person chooses it."""
        key = (work["jobId"], work["workId"])
        if not work["running"] and key not in self._in_repairs:
            # Programs know superseded work as open work, and the other reasons only if they ask.
            rows = plan["leftOut"] if work["reason"] == "superseded" else plan["notDone"]
            row = {**work_document(self._item(work)), "reason": why_uncertain(work), "choice": "/".join(key)}
            rows.append(cast("LeftOutWork", row))

    def _filled(self, plan: RepairPlan, wanted: Mapping[WorkKey, OpenWork], *, followers: bool) -> RepairPlan:
        items = sorted((self._item(work, followers=followers) for work in wanted.values()), key=lambda item: item.order)
        plan["more"] += len(items[MOST_ITEMS:])
        items = items[:MOST_ITEMS]
        self._add_all(items, wanted, RecordStore(self._store).read((item.job_id, item.work_id) for item in items), plan)
        plan["runs"].sort(key=lambda work: work["plannedAt"] or "")
        return plan

    def items(self, shown: Sequence[Item]) -> list[Item]:
        """Return the caller's part of what a plan has shown, with its details and in order."""
        names = Names(self._store)
        open_work = self._work.read([(item.job_id, item.work_id) for item in shown])
        items = []
        for key, item in {(item.job_id, item.work_id): item for item in shown}.items():
            if work := open_work.get(key):
                now = self._item(work, followers=NO_FOLLOWERS not in item.options)
                now = replace(now, failed_at=item.failed_at, revision=item.revision)
                items.append(replace(now, as_new_run=item.as_new_run, options=item.options))
            elif in_scope(project := names.project(item.job_id)):
                items.append(replace(item, project=project))
        return sorted(items, key=lambda item: item.order)

    def _choose_runs(self, runs: Sequence[RunRef], chosen: dict[WorkKey, OpenWork]) -> Iterator[LeftOutWork]:
        """Add the open work of these runs to `chosen`, and yield those that will not run themselves."""
        states = self._work.of_runs(runs)
        open_work = self._work.read([(state["jobId"], state["workId"]) for state in states.values() if state["open"]])
        # A run without a state may belong to another project.
        job_runs = read_job_runs(self._store, list(states))
        for ref in dict.fromkeys(runs):
            state = states.get(ref)
            work = open_work.get((state["jobId"], state["workId"])) if state and state["open"] else None
            why = why_not_open(state)
            if work and not work["hasRun"]:
                chosen[work["jobId"], work["workId"]] = work
                continue
            if work and (newest := work["run"]):
                chosen[work["jobId"], work["workId"]] = work
                if f"{ref.id}.".startswith(f"{RunRef.of(newest).id}."):
                    continue
                why = reason("same", newest["name"])
            job = job_runs.get(ref)
            yield LeftOutWork(
                jobId=state["jobId"] if state else ref.id,
                workId=state["workId"] if state else "",
                leftOutByPause=False,
                params=dict(job.params) if job else {},
                plannedAt=None,
                run=ref.document(),
                number=job.number if job else None,
                reason=why,
            )

    def _item(self, work: OpenWork, *, followers: bool = True) -> Item:
        job_id = work["jobId"]
        job = self._chains.job(job_id) if work["kind"] == "job" else None
        schedule = self._schedule(work["schedule"])
        item = Item.of(work, job.revision if job else 0)
        following = self._chains.followers([job_id], None, never_ran=item.never_ran) if job and followers else ()
        options = {CHOSEN: not is_certain(work), NO_FOLLOWERS: not followers}
        return replace(
            item,
            may_overlap=bool(schedule and schedule.overlap == "allow"),
            leaders=self._chains.leaders(job_id) if job else (),
            followers=[follower for follower, _ in following],
            options=[option for option, applies in options.items() if applies],
        )

    def _add_all(
        self,
        items: Sequence[Item],
        works: Mapping[WorkKey, OpenWork],
        records: Mapping[WorkKey, Record],
        plan: RepairPlan,
    ) -> list[Item]:
        """Add each item to the runs of a plan, or to its left-out work. Returns those that will run."""
        methods = Methods(self._store, self._chains, items)
        planned = []
        # Leaders are judged first, because they can start the work of their followers.
        for item in sorted(items, key=lambda item: len(item.leaders)):
            key = (item.job_id, item.work_id)
            work = works[key]
            why = (self._obstacle(item, work) or _lacks_input(records[key])) if key in records else reason("settled")
            method = (
                Method(refusal=why)
                if why
                else methods.of(item, self._work.rule(item.job_id), records[key], work["cause"])
            )
            if method.refusal:
                notes = list(notes_on_other_success(work))
                plan["leftOut"].append(
                    {**work_document(item), "reason": method.refusal, "choice": None, "notes": notes}
                )
            else:
                doubts = () if item.piece else notes_on_doubts(work)
                planned.append(replace(item, as_new_run=method.as_new_run))
                plan["runs"].append(self._planned(planned[-1], records[key].piece, [*doubts, *method.notes]))
        return planned

    def _obstacle(self, item: Item, work: OpenWork) -> RepairReason | None:
        key = (item.job_id, item.work_id)
        if leader := self._started_by.get(key):
            return reason("follows", leader)
        if not (item.revision if work["kind"] == "job" else self._schedule(item.job_id)):
            return reason("removed")
        if item.job_id in self._paused and DURING_PAUSE not in item.options:
            return reason("paused")
        if not item.run and to_seconds(item.planned_at) > self._chains.now:
            # Its leader's day was closed in advance.
            return reason("early")
        if running := work["running"]:
            return reason("running", running["name"])
        if other := work["partlyDoneBy"]:
            return reason("partly-done", other)
        return reason("in-repair", self._in_repairs[key]) if key in self._in_repairs else None

    def _planned(self, item: Item, piece: Piece, notes: Sequence[str]) -> PlannedWork:
        """Return work that will run, and note the work of its followers as started."""
        followers = followers_of(self._chains, item)
        paused = self._paused.keys() & followers
        starting = [job_id for job_id in followers if paused.isdisjoint([job_id, *self._chains.leaders(job_id)])]
        fed = fed_pieces(self._work.rule, piece, starting)
        if kept := [each.job_id for each in fed if self._is_done_once(each.job_id, each.work_id)]:
            starting = [job_id for job_id in starting if set(kept).isdisjoint([job_id, *self._chains.leaders(job_id)])]
            fed = [each for each in fed if each.job_id in starting]
            english = "Its follower {} has `once`, and has done its work. It does not run again, but is outdated."
            notes = [*notes, *(phrase("repairs.once-follower", english, job_id) for job_id in kept)]
        self._started_by |= {(each.job_id, each.work_id): item.job_id for each in fed}
        notes = [*notes, *notes_on_days(self._work.rule, fed), *self._other_notes(item)]
        return {**work_document(item), "key": item.key, "followers": starting, "notes": notes}

    def _read_is_done_once(self, job_id: str, work_id: str) -> bool:
        rule = self._work.rule(job_id)
        records = self._work.records([(job_id, work_id)]) if rule.inputs and rule.mode == "once" else {}
        return any(record.fields["state"] in ("done", "outdated") for record in records.values())

    @cached_property
    def _in_repairs(self) -> dict[WorkKey, str]:
        """The work that waits in repairs, with their ids."""
        waiting = {}
        repairs = RepairStore(self._store)
        for repair in filter(None, (repairs.get(summary.repair_id) for summary in repairs.running())):
            for position in range(repair.count):
                if repair.progress(position).state == "waiting":
                    item = repair.item(position)
                    waiting[item.job_id, item.work_id] = repair.repair_id
        return waiting

    def _other_notes(self, item: Item) -> Iterator[str]:
        job = self._chains.job(item.job_id)
        if job and job.summary.get("approval"):
            yield phrase("repairs.approval", "Its job has an approval, so it may wait for one.")
        if DURING_PAUSE in item.options:
            yield phrase("repairs.during-pause", "It runs although the job {} is paused.", item.job_id)
        for follower in sorted(self._paused.keys() & item.followers):
            yield phrase("pauses.follower", "Its follower {} is paused, and will be left out.", follower)
        schedule = self._schedule(item.schedule)
        if schedule and has_own_pause(schedule, self._chains.now):
            yield phrase("repairs.paused", "It runs although the schedule {} is paused.", item.schedule)
        if schedule and not (item.revision or item.never_ran) and schedule.updated_at > item.failed_at:
            yield phrase("repairs.old-schedule", "Its schedule was changed since, but a retry runs the old command.")


def work_document(item: Item) -> RepairWork:
    """Return what plans and repairs show of all their work."""
    work = RepairWork(
        jobId=item.job_id,
        workId=item.work_id,
        leftOutByPause=item.never_ran and not (item.run or item.piece or CHOSEN in item.options),
        params=item.params,
        days=list(item.days),
        plannedAt=item.planned_at or None,
        run=RunRef.parse(item.run).document() if item.run else None,
        number=item.number or None,
        runName=item.run_name or None,
    )
    if item.piece:
        work["period"] = item.piece["period"]
    return work


def _empty_plan(left_out: Iterable[LeftOutWork] = ()) -> RepairPlan:
    return RepairPlan(runs=[], leftOut=list(left_out), notDone=[], more=0)


def _may_take(entry: Entry, choose: Collection[str]) -> bool:
    """Return whether a plan takes this work, as far as its list shows that."""
    has_chosen_reason = any(name in choose for name in _REASONS_IN_LIST.get(entry.list_name, ()))
    return entry.may_be_certain or has_chosen_reason or "/".join(entry.key) in choose


def _lacks_input(record: Record) -> RepairReason | None:
    """A month must not be made from some of its days. If its input was closed, a person may still choose it."""
    missing = record.waits_for
    if missing and missing["state"] != "closed":
        return reason("lacks-input", f"{missing['jobId']} {missing['period']}")
    return None
