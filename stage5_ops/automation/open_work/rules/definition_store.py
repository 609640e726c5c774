"""Reads the definitions from which rules are made, and notes their changes."""

import json
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import cache, partial

from common.domain.errors import InvalidSchedule
from common.redis_client.connect import redis_errors
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from stage5_ops.automation.open_work.keys import work_key
from stage5_ops.automation.open_work.rules.definitions import (
    Document,
    Sources,
    any_step_reads_time,
    make_rule,
    rule_schedule,
)
from stage5_ops.automation.open_work.rules.files import files_read_time
from stage5_ops.automation.open_work.rules.rule import Rule, RuleSchedule, parse_timetable
from stage5_ops.automation.open_work.rules.rule_store import SCRIPTS, RuleStore
from stage5_ops.base.store.jobs import JobHash, read_job


class Definitions:
    """Reads each job once, so use it for one call. It writes nothing, and raises Unavailable.

    `stored_rule` returns the rule that a job has had until now. `drafts` take the place of stored jobs, and
    `schedule_drafts` that of separate schedules. A draft that is None stands for a deletion.
    """

    def __init__(
        self,
        store: TaskStore,
        stored_rule: Callable[[str], Rule],
        drafts: Mapping[str, Document | None] | None = None,
        schedule_drafts: Mapping[str, Document | None] | None = None,
    ) -> None:
        self._store = store
        self._stored_rule = stored_rule
        self._drafts = drafts or {}
        self._schedule_drafts = schedule_drafts or {}
        self._hash = cache(lambda job_id: read_job(store, job_id, JobHash.spec_json, JobHash.created_at))
        self._sources = Sources(
            job=lambda job_id: self._job(self._present_id(job_id)),
            rule=lambda job_id: self.rule(self._present_id(job_id)),
            files_read_time=cache(partial(files_read_time, store)),
            now=store.now(),
        )
        self._rules: dict[str, Rule] = {}

    def rule(self, job_id: str) -> Rule:
        """Return the rule that the present definitions give a job, or a schedule without one."""
        if job_id not in self._rules:
            # The old rule ends a circle.
            old = self._stored_rule(job_id)
            # A job that was renamed has left its rule to the new one.
            self._rules[job_id] = old = old if old.job_id == job_id else Rule(job_id=job_id)
            self._rules[job_id] = self._make(old)
        return self._rules[job_id]

    def reads_time(self, job_id: str) -> bool:
        """Return whether the commands of a stored job name TASK_SCHEDULED_AT."""
        return any_step_reads_time(self._job(job_id) or {}, self._sources)

    def users(self, job_id: str) -> list[str]:
        """Return the stored jobs and schedules whose rules depend on this job."""
        return self._members(job_id, "users")

    def _make(self, old: Rule) -> Rule:
        job_id = old.job_id
        stored = [each for each in self._store.schedules([job_id, *self._members(job_id, "schedules")]) if each]
        documents: dict[str, Document] = {each.schedule_id: json_object(each.spec_json) for each in stored}
        created_at = stored[0].fields.get("createdAt", "") if job_id in documents else ""
        if job_id in self._drafts and documents.get(job_id, {}).get("job") == job_id and stored[0].owned_by_job:
            del documents[job_id]
        documents |= {name: draft or {} for name, draft in self._schedule_drafts.items()}
        if job := self._job(job_id):
            own = {name: document for name, document in documents.items() if document.get("job") == job_id}
            if job_id in self._drafts and job.get("schedule"):
                own = {job_id: {}} | own | {job_id: job["schedule"]}
            old = old.model_copy(update={"kind": "job", "created_at": self._hash(job_id).created_at})
            return make_rule(old, job, _readable(own), self._sources)
        if (schedule := documents.get(job_id)) and not schedule.get("job"):
            old = old.model_copy(update={"kind": "schedule", "created_at": created_at})
            return make_rule(old, schedule, _readable({job_id: schedule}), self._sources)
        without_starts = {"schedules": (), "leader": None, "inputs": None, "needs_inputs": False, "sources": ()}
        return old.model_copy(update={"is_removed": True, **without_starts})

    def _present_id(self, job_id: str) -> str:
        """An apply renames a job before it changes those that name it. Their days must count meanwhile."""
        newer = "" if self._job(job_id) else RuleStore(self._store).get(job_id).renamed_to
        return self._present_id(newer) if newer else job_id

    def _members(self, job_id: str, part: str) -> list[str]:
        with redis_errors():
            return sorted(map(str, self._store.redis.smembers(work_key(self._store.keys, job_id, part))))

    def _job(self, job_id: str) -> Document | None:
        if job_id in self._drafts:
            return self._drafts[job_id]
        with suppress(ValueError):
            return dict(json.loads(self._hash(job_id).spec_json))
        return None


def separate_schedule_ids(store: TaskStore, job_ids: Sequence[str]) -> list[list[str]]:
    """Return the separate schedules that start each of these jobs, sorted. Raises Unavailable."""
    with redis_errors(), store.redis.pipeline(transaction=False) as pipe:
        for job_id in job_ids:
            pipe.smembers(work_key(store.keys, job_id, "schedules"))
        return [sorted(map(str, members)) for members in pipe.execute()]


def note_change(store: TaskStore, job_id: str) -> None:
    """Ask for a new rule of a job or schedule, although its definition is the same. Raises Unavailable."""
    Scripts(store.redis, store.keys, SCRIPTS).call("note_definition", "", [], [job_id])


def _readable(documents: Mapping[str, Document]) -> list[RuleSchedule]:
    """A schedule that can't be read starts nothing, and reports that itself."""
    found = []
    for schedule_id, document in documents.items():
        schedule = rule_schedule(schedule_id, document)
        with suppress(InvalidSchedule):
            parse_timetable(schedule.timetable_json)
            found.append(schedule)
    return found
