"""Converts the records of work, job by job.

The new rule of a job is stored last, and says that the job is converted. Until then its old data stays whole, and each
step can be repeated.
"""

import json
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any

from common.domain.batches import batches
from common.domain.errors import InvalidSchedule
from common.features.stage5.teams.stored_run import StoredRun
from common.redis_client.connect import redis_errors
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.automation.open_work.keys import BATCH, DATED, work_key
from stage5_ops.automation.open_work.owed.reasons import Owed
from stage5_ops.automation.open_work.rules.definition_store import Definitions
from stage5_ops.automation.open_work.rules.rule import Params, Rule
from stage5_ops.automation.open_work.rules.rule_store import RuleStore, StoredRule
from stage5_ops.automation.repairs.keys import RUNNING
from stage5_ops.base.job_keys import JobKeys
from stage5_ops.base.runs import RunRef
from stage5_ops.history.runs.reader import RunReader
from stage5_ops.migrations.store.work_records import new_records
from stage5_ops.migrations.store.work_records.new_records import Placed
from stage5_ops.migrations.store.work_records.old_work import OldPieces, OldWork, old_records
from stage5_ops.migrations.store.work_records.owed import OwedWork

SCRIPTS = "stage5_ops.migrations.scripts"
JOBS_PER_BATCH = 50
INDEXES = tuple(f"works:{name}" for name in ("open", "undone", "left-out", "missed", "gaps", "paused", "schedules"))
PARTS = ("open", "undone", "settled", "open-paused", "undone-paused", "gaps", "left-out", "left-out:order")
KEYS = (*INDEXES, *(f"work:<id>:{part}" for part in PARTS))
FIELDS = ("once", "forgottenUntil", "daysSince", "droppedUndone", "openDroppedUntil", "undoneDroppedUntil")
"""The old fields of `work:<id>`, beside those with a colon."""


def migrate(store: TaskStore, progress: Callable[[str], object]) -> None:
    """Give each job and schedule its rule, records and marks, and remove their old data."""
    scripts = Scripts(store.redis, store.keys, SCRIPTS)
    with redis_errors():
        # An earlier release may have deleted a job that this index still has.
        dated = map(str, store.redis.hkeys(store.keys.namespace + DATED))
    job_ids = sorted({*JobStore(store).ids(), *store.schedule_ids(), *dated})
    for number, batch in enumerate(batches(job_ids, JOBS_PER_BATCH)):
        progress(f"{number * JOBS_PER_BATCH:,} of {len(job_ids):,} definitions")
        scripts.call("ask_for_rules", "", [], batch)
    definitions = Definitions(store, partial(_rule_until_now, store))
    repair_items = _running_repair_items(store)
    for number, batch in enumerate(batches(job_ids, JOBS_PER_BATCH)):
        progress(f"{number * JOBS_PER_BATCH:,} of {len(job_ids):,} jobs and schedules")
        for stored in RuleStore(store).read(batch):
            job = JobMigration(store, scripts, stored)
            if not stored.is_stored:
                job.convert(definitions, repair_items[stored.rule.job_id])
            job.remove_old_data()
    with redis_errors():
        store.redis.unlink(*(store.keys.namespace + name for name in INDEXES))


class JobMigration:
    """For one job, or one schedule without a job. Raises Unavailable."""

    def __init__(self, store: TaskStore, scripts: Scripts, stored: StoredRule) -> None:
        self._store = store
        self._scripts = scripts
        self._stored = stored
        self._job_id = job_id = stored.rule.job_id
        self._key = partial(work_key, store.keys, job_id)
        with redis_errors(), store.redis.pipeline(transaction=False) as pipe:
            pipe.hgetall(self._key())
            pipe.lrange(self._key("gaps"), 0, -1)
            pipe.hvals(self._key("left-out"))
            pipe.hgetall(JobKeys(store.keys).revisions(job_id))
            self._hash, self._gaps, self._notes, self._revisions = pipe.execute()

    def convert(self, definitions: Definitions, repair_items: Mapping[tuple[str, str], str]) -> None:
        """Store it in the new format. `repair_items` has its items of running repairs, by their key and field."""
        works = old_records(self._hash)
        runs = self._read_runs(works)
        works = self._completed(works, runs)
        recorded = {work.run for work in works if work.kind == "done"}
        successes = [run for run in runs if run.fields.get("status") == "SUCCESS" and run.run not in recorded]
        works += [replace(run, kind="done") for run in successes]
        pieces = self._pieces(definitions, works)
        rule = pieces.rule
        owed = OwedWork(self._store, pieces)
        placed = new_records.place(pieces, works)
        horizon = new_records.horizon_of(pieces, works, self._hash)
        if self._stored.changed_at:
            backfills = owed.waiting_backfills()
            self._scripts.call("prepare_records", "", [], [self._job_id, rule.mode, horizon, *backfills])
        self._put_records(rule, owed, placed)
        self._give_pieces(pieces, owed, runs, placed)
        self._move_repair_items(repair_items, placed)
        if self._stored.changed_at:
            self._owe(owed)
            marks = {series: piece.document() for series, piece in owed.marks.items()}
            RuleStore(self._store).put(self._stored, rule, marks, horizon)

    def remove_old_data(self) -> None:
        fields = [name for name in self._hash if ":" in name or name in FIELDS]
        with redis_errors(), self._store.redis.pipeline(transaction=False) as pipe:
            pipe.unlink(*map(self._key, PARTS))
            pipe.hdel(self._store.keys.schedule(self._job_id), "account", "accountBasis")
            for batch in batches(fields, BATCH):
                pipe.hdel(self._key(), *batch)
            pipe.execute()

    def _completed(self, works: Sequence[OldWork], runs: Sequence[OldWork]) -> list[OldWork]:
        """Release 0.21 has the values of a success only in its run, and those of closed work in a run with its id."""
        refs = [RunRef.parse(work.run) for work in works if work.run and "params" not in work.fields]
        stored = RunReader(self._store).fields(refs, StoredRun.job_params_json) if refs else []
        params = {ref.member: run.job_params_json for ref, run in zip(refs, stored, strict=True)}
        by_id = {run.old_id: run.fields for run in runs}
        completed = []
        for work in works:
            fields = dict(work.fields)
            if params.get(work.run):
                fields["params"] = params[work.run]
            if work.kind == "closed" and "plannedAt" not in fields:
                fields |= {name: value for name, value in by_id.get(work.old_id, {}).items() if name != "began"}
            completed.append(replace(work, fields=fields))
        return completed

    def _read_runs(self, works: Sequence[OldWork]) -> list[OldWork]:
        failed = [work.run for work in works if work.kind == "open" and work.run]
        found = map(json.loads, self._scripts.call("read_old_runs", "", [], [self._job_id, *failed]))
        return sorted((OldWork("run", run.get("work", ""), run) for run in found), key=lambda run: run.began)

    def _pieces(self, definitions: Definitions, works: Sequence[OldWork]) -> OldPieces:
        rule = definitions.rule(self._job_id)
        leader = definitions.rule(rule.leaders[0]) if rule.leaders else None
        pieces = OldPieces(rule, leader, self._former_defaults())
        keys = new_records.further_keys(new_records.place(pieces, works)).difference(rule.days, rule.keys)
        if keys and rule.mode == "all":
            return replace(pieces, rule=Rule.model_validate(rule.model_dump() | {"keys": sorted({*rule.keys, *keys})}))
        return pieces

    def _former_defaults(self) -> list[Params]:
        specs = [json_object(text) for name, text in self._revisions.items() if name.isdecimal()]
        kept = [{name: each.get("default") for name, each in (spec.get("params") or {}).items()} for spec in specs]
        # The old rules have the first defaults as text, also if their revision is no longer kept.
        first = json_object(self._hash.get("rules:job", "")).get("defaults", {})
        return [*kept, first, {name: _decoded(text) for name, text in first.items()}]

    def _put_records(self, rule: Rule, owed: OwedWork, placed: Sequence[Placed]) -> None:
        deciding = new_records.deciding(rule, placed)
        records = []
        for each in deciding:
            is_provisional = each.work.kind == "done" and owed.is_provisional(*each)
            record = new_records.record_of(rule, each, deciding)
            records.append(record | {"provisional": True} if is_provisional else record)
        self._call_for_all("put_records", records)

    def _give_pieces(
        self, pieces: OldPieces, owed: OwedWork, runs: Sequence[OldWork], placed: Sequence[Placed]
    ) -> None:
        rule = pieces.rule
        # A retry must end the record that names its run.
        of_failures = {work.run: piece for work, piece in placed if work.kind == "open"}
        requests = []
        for run in runs:
            request = {name: run.fields.get(name, "") for name in ("run", "status", "entry")}
            request["isStep"] = run.is_scheduled_step
            if piece := of_failures.get(run.run) or pieces.of(run):
                flags = {
                    "isOwed": bool(piece.schedule_id),
                    "isOnlyManual": rule.is_only_manual,
                    "startsByItself": bool(rule.schedules or rule.leader),
                    "isProvisional": owed.is_provisional(run, piece),
                    "repeatsSteps": rule.mode == "all" and (rule.unit == "time" or owed.has_several_times(piece)),
                }
                request["piece"] = json.dumps(piece.document() | {name: True for name in flags if flags[name]})
            requests.append(request)
        self._call_for_all("give_pieces", requests)

    def _move_repair_items(self, items: Mapping[tuple[str, str], str], placed: Sequence[Placed]) -> None:
        new_ids = {work.old_id: piece.work_id for work, piece in placed}
        for (key, field), text in items.items():
            item = json.loads(text)
            item["work_id"] = new_ids.get(item["work_id"], item["work_id"])
            self._scripts.call("set_fields", "", [key], [field, json.dumps(item)])

    def _owe(self, owed: OwedWork) -> None:
        found: list[Owed] = []
        # A schedule that can't be read has started nothing, and reports that itself.
        for text in self._notes:
            with suppress(InvalidSchedule):
                found += owed.of_note(json.loads(text))
        for text in self._gaps:
            with suppress(InvalidSchedule):
                found += owed.of_gap(json.loads(text))
        with suppress(InvalidSchedule):
            found += owed.of_changed_steps()
        if found and self._store.hold():
            found = [each | {"reason": "unknown"} for each in found]
        RuleStore(self._store).owe(self._stored, found)

    def _call_for_all(self, script: str, requests: Iterable[Mapping[str, Any]]) -> None:
        for batch in batches(list(requests), BATCH):
            self._scripts.call(script, "", [], [json.dumps(batch)])


def _rule_until_now(store: TaskStore, job_id: str) -> Rule:
    """Of the old rules, only `moved` can't be found again in the definitions."""
    with redis_errors():
        old = json_object(str(store.redis.hget(work_key(store.keys, job_id), "rules:job") or ""))
    stored = RuleStore(store).get(job_id)
    return stored.rule if stored.is_stored else Rule(job_id=job_id, moved=tuple(old.get("moved", ())))


def _running_repair_items(store: TaskStore) -> dict[str, dict[tuple[str, str], str]]:
    """Return the items by their job, and then by their key and field."""
    found: dict[str, dict[tuple[str, str], str]] = defaultdict(dict)
    space = store.keys.namespace
    with redis_errors():
        for repair_id in map(str, store.redis.hvals(space + RUNNING)):
            key = f"{space}repair:{repair_id}"
            for field, text in store.redis.hscan_iter(key, "item:*"):
                found[json.loads(text)["job_id"]][key, field] = text
    return found


def _decoded(text: str) -> object:
    with suppress(ValueError):
        return json.loads(text)
    return text or None
