"""The service of every task-manager that starts the jobs with `after`.

The script that ends a run adds its followers to after:due, and the script that creates a follower's run removes it
(scripts/ends.lua). So everything here can be repeated, also by several task-managers at once.
"""

import json
import logging
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, NamedTuple

from common.domain.errors import AlreadyDone, DtsError, InvalidJob, Rejected
from common.domain.status import Answer
from common.features.stage5.flows.references import BadValue, Reference
from common.features.stage5.jobs import once
from common.features.stage5.run_warnings import encode_warnings
from common.features.stage5.teams.stored_run import StoredRun
from common.process.failpoints import failpoint
from common.process.service import Service
from common.store.tasks import TaskStore
from common.text.phrases import find_phrase, phrase
from common.text.timestamps import from_seconds
from stage5_ops.automation.jobs.after import After
from stage5_ops.automation.jobs.documents import SkippedStart
from stage5_ops.automation.jobs.flows.follower_store import FollowerStore
from stage5_ops.automation.jobs.flows.run_ends import DueStart, RunEnd
from stage5_ops.automation.jobs.flows.run_values import RunValues, Sources, read_run_values, sources_of
from stage5_ops.automation.jobs.flows.sources import Skipped, Source, ended_by_items, value_for, with_advice
from stage5_ops.automation.jobs.follower_days import day_warnings
from stage5_ops.automation.jobs.formerly import heir_of
from stage5_ops.automation.jobs.runs import Revision, RunRequest, build_run
from stage5_ops.automation.jobs.starting import Cause, JobStarter, Start
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.automation.jobs.values import read_params
from stage5_ops.automation.open_work.owed.followers import from_input
from stage5_ops.automation.open_work.owed.reasons import Owed
from stage5_ops.automation.open_work.record_store import RecordStore
from stage5_ops.automation.open_work.rules.pieces import Piece, piece_of
from stage5_ops.automation.open_work.rules.rule import Rule
from stage5_ops.automation.open_work.updates import Updates

log = logging.getLogger("dts.after")

BATCH = 50
REST, AGAIN, AGAIN_AT_MOST = 0.5, 15, 900
"""In seconds: between two looks at the store, and the least and the most between two tries of a start."""
PAUSED = phrase("run.paused", "the job was paused")
KEPT = "it waits for its inputs"
"""In place of a reason: the record of its piece has the start now, and may have made it due again."""


class _Values(NamedTuple):
    """What a follower gets from the run that it follows."""

    params: dict[str, Any]
    untrusted: list[str]
    """The names of those that come from untrusted tasks."""


def follower_params(revision: Revision, given: Mapping[str, Any], end: RunEnd) -> Mapping[str, Any]:
    """Return all values of a follower's run, with its defaults. Returns none if it refuses the given ones."""
    try:
        request = RunRequest(revision.job_id, "", end.time, read_params(revision.job.params, given))
        run = build_run(revision, request).job_run
    except Rejected:
        return {}
    return run.params if run else {}


def follower_fields(
    jobs: JobStore, revision: Revision, member: str, given: Mapping[str, Any], end: RunEnd
) -> list[str]:
    """Return the fields and values with which a follower's run records its cause, and its warnings."""
    fields = [StoredRun.due_start.name, member]
    counts_in_utc = revision.day_zone in ("", "UTC")
    found = day_warnings(revision.job, given, end.time, end.params, jobs.definition) if counts_in_utc else ()
    if warnings := encode_warnings(found):
        fields += [StoredRun.warnings_json.name, warnings]
    return fields


def follower_cause(fields: Sequence[str], end: RunEnd, untrusted: Collection[str], piece: Piece | None = None) -> Cause:
    """Return the cause of a follower's run with these `follower_fields`. A repair gives its `piece`."""
    start = end.work_start
    return Cause(tuple(fields), end.jobs, start.moment.time, untrusted=untrusted, follows=start, piece=piece)


def _piece_of(revision: Revision, rule: Rule, given: Mapping[str, Any], end: RunEnd) -> Piece | None:
    values = read_params(revision.job.params, given)
    moment = replace(end.work_start.moment, zone=rule.zone_for(values))
    return piece_of(rule, rule.values_at(moment.time, moment.zone, values), moment)


class Followers(Service):
    """A start that fails is tried again without a time limit, and is the problem follower-stuck meanwhile."""

    name = "followers"

    def __init__(self, store: TaskStore, by: str) -> None:
        self._store, self._starts = store, FollowerStore(store, by)
        self._jobs, self._starter = JobStore(store), JobStarter(store)

    def step(self) -> float:
        if not self._starts.any_waiting() or self._store.hold():
            return REST
        now = self._store.now()
        due = self._starts.due(now, BATCH)
        # That makes the work outdated whose input these runs have redone.
        Updates(self._store).catch_up([member.partition(" ")[0] for member, _ in due])
        for member, note in due:
            pause: float = AGAIN
            try:
                end = RunEnd.parse(note)
                # Refused starts pile up, so old ones are tried less often.
                pause = min(max(AGAIN, (now - end.time) / 100), AGAIN_AT_MOST)
                why = self._try(member, end)
            except (DtsError, ValueError, KeyError, TypeError) as error:
                # A refusal, damaged data or an archive that is away must not hold up the other followers.
                why = str(error) or repr(error)
            if why is not KEPT and self._starts.postpone(member, why, pause):
                log.warning("the job %s can't start: %s", " after ".join(member.split()[:2]), why)
        return 0 if len(due) == BATCH else REST

    def _try(self, member: str, end: RunEnd) -> str:
        """Return why the start must be tried again, or ''. Raises Rejected and BadValue if it is refused."""
        due = DueStart.parse(member)
        stored = self._jobs.get(due.follower)
        after = stored.job.after if stored else None
        # The job may have been renamed during its run.
        leader = heir_of(self._store, end.job_id)
        if not (stored and after and {end.job_id, leader}.intersection(after.jobs)):
            log.warning("%s is not started after %s: it no longer follows that job", due.follower, due.run.id)
            return ""
        try:
            params, untrusted = self._params(after, due, end)
        except Skipped as error:
            skip = SkippedStart(at=from_seconds(end.time), after=due.run.id, reason=str(error))
            # An alarm or a clean-up must not be dropped unnoticed.
            if after.when != "success" or not self._starts.skip(member, due.follower, skip):
                return with_advice(error)
            log.warning("%s is skipped after %s: %s", due.follower, due.run.id, error)
            return ""
        rule = Updates(self._store).rule(due.follower)
        if rule.inputs and end.period.label:
            return self._try_with_inputs(member, stored.current, rule, end, _Values(params, untrusted))
        if rule.needs_inputs:
            # A manual run of a job that needs a scheduled time has done no period.
            return "" if rule.inputs else phrase("inputs.lost", "the jobs that it follows no longer have periods")
        return self._start(member, stored.current, end, _Values(params, untrusted))

    def _try_with_inputs(self, member: str, revision: Revision, rule: Rule, end: RunEnd, given: _Values) -> str:
        """Start the piece that covers the leader's period, or leave the start in its record if it has to wait."""
        updates = Updates(self._store)
        periods, time = from_input(rule, end.period)
        is_untrusted = not set(end.untrusted).isdisjoint(updates.rule(end.job_id).days)
        values = _Values(given.params | periods, sorted({*given.untrusted, *(periods if is_untrusted else ())}))
        end = replace(end, counts_from=time)
        piece = _piece_of(revision, rule, values.params, end)
        assert piece  # noqa: S101 - it has a period
        record = next(iter(RecordStore(self._store).of_job(rule.job_id, [piece.work_id])), None)
        if record and end.made <= record.fields.get("seenInputs", -1):
            # A run has begun since that success.
            return ""
        if (record and (record.running or record.waits_for)) or updates.inputs().missing(rule, piece):
            self._starts.wait_for_inputs(member, piece)
            return KEPT
        return self._start(member, revision, end, values, waiting=piece)

    def _start(
        self, member: str, revision: Revision, end: RunEnd, values: _Values, waiting: Piece | None = None
    ) -> str:
        """If another run is doing the piece `waiting`, the start waits for its end instead of being skipped."""
        due = DueStart.parse(member)
        params, untrusted = values
        paused = SkippedStart(at=from_seconds(end.time), after=due.run.id, reason=PAUSED)
        owed = self._owed(revision, member, values, end)
        if self._starts.leave_out_if_paused(member, due.follower, paused, owed):
            return ""
        fields = follower_fields(self._jobs, revision, member, params, end)
        cause = follower_cause(fields, end, untrusted)
        start = Start(due.follower, params, end.started_by, revision=revision.number)
        try:
            answer = self._starter.start_caused(start, cause)
        except AlreadyDone as refusal:
            obstacle = once.obstacle_of(refusal)
            if waiting and obstacle.state == "running":
                self._starts.wait_for_inputs(member, waiting)
                return KEPT
            why = once.with_advice(str(refusal))
            skip = SkippedStart(at=paused["at"], after=due.run.id, reason=why, otherRun=obstacle.run_name)
            self._starts.skip_refused(member, due.follower, skip, owed)
            return ""
        failpoint("follower-started")
        if answer is Answer.SHUT and self._starts.leave_out_if_paused(member, due.follower, paused, owed):
            return ""
        if answer is Answer.FULL:
            return phrase("flow.full", "too many tasks wait")
        return "" if answer is Answer.OK else phrase("flow.changed", "the job was changed at the same time")

    def _owed(self, revision: Revision, member: str, values: _Values, end: RunEnd) -> Owed:
        """Return the work that stays owed if this start is left out; nothing if the next run makes up for it."""
        rule = Updates(self._store).rule(revision.job_id)
        if not rule.is_dated and rule.because != "unclear":
            return {}
        # If the job does not take these values, the work is owed nevertheless, and a repair says why it can't run.
        piece = _piece_of(revision, rule, values.params, end)
        start = {"member": member, "given": json.dumps(values.params), "untrusted": json.dumps(values.untrusted)}
        # Work that may not count is shown, but has to be chosen.
        reason = "paused" if rule.is_dated else "not-started"
        return {"piece": piece.document(), "reason": reason, "follower": start} if piece else {}

    def _params(self, after: After, due: DueStart, end: RunEnd) -> tuple[dict[str, Any], list[str]]:
        """Return the follower's parameters, and the names of the untrusted ones. Raises BadValue or Skipped."""
        params, untrusted, errors = dict(after.params), set[str](), list[str]()

        def read(name: str, reference: Reference) -> Source:
            source, trusted = self._read(due, end, reference)
            untrusted.update(() if trusted else [name])
            return source

        for name, reference in after.references.items():
            try:
                params[name] = value_for(reference, partial(read, name))
            except Skipped:
                raise
            except BadValue as error:
                errors.append(phrase("in-field", "{}: {}", f"after.params.{name}", with_advice(error)))
            if params[name] is None and (reference.param or reference.has_default):
                # The parameter is left out, so the follower's own default applies.
                del params[name]
        if errors:
            raise BadValue(errors[0])
        return params, sorted(untrusted)

    def _read(self, due: DueStart, end: RunEnd, reference: Reference) -> tuple[Source, bool]:
        """Return the whole value of a step or a parameter of the run, and whether it is trusted."""
        if reference.task:
            found = read_run_values(self._store, self._sources(due, end, reference), due.created_at)
        else:
            found = RunValues(end.params, reference.param not in end.untrusted, "")
        name = reference.task or reference.param
        gaps = Source(found.values, found.gaps).gaps_at(name)
        if name not in found.values and not gaps:
            step = self._store.get(f"{due.run.id}.{name}") if reference.task else None
            if step and step.result and find_phrase(step.result.error, "nested.large-unused"):
                raise BadValue(phrase("in-field", "{}: {}", name, step.result.error))
            raise BadValue(phrase("flow.none", "that run has no value for {}", str(reference)))
        return Source(found.values.get(name), gaps), found.trusted

    def _sources(self, due: DueStart, end: RunEnd, reference: Reference) -> Sources:
        """Return the tasks of the run that have the value of a reference."""
        if due.run.kind != "workflow":
            return {end.job_id: due.run.id}
        (stored,) = self._store.workflows([due.run.id])
        if stored is None:
            raise InvalidJob(phrase("nested.gone", "{} does not exist any more", due.run.id))
        source = sources_of(stored).get(reference.task)
        if reference.has_default and isinstance(source, str):
            items = [task_id for task_id in stored.task_ids if task_id.startswith(f"{source}.")]
            if items and (step := self._store.get(source)) and step.result and ended_by_items(step.result.reason):
                source = items
        return {reference.task: source} if source else {}
