"""HookReceiver: decides on a delivery, in a task-manager.

A delivery first reserves the id of its run. So copies that come at once, or after a crash, can only create that one
run. Once the run exists, the reservation says so, and no longer depends on the run or on the job's revision.
"""

import logging
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import cast

from common.domain.errors import AlreadyDone, InvalidJob, Rejected, Unavailable
from common.domain.status import Answer
from common.domain.tracing import caller
from common.features.audit.entry import REFUSED
from common.features.audit.recording import ALL_NEW_WORK, AuditRecorder, audit_entry
from common.features.stage5.jobs.once import obstacle_of, with_advice
from common.process.failpoints import failpoint
from common.store.tasks import TaskStore
from common.text.phrases import id_of, in_sequence, phrase
from dts_client.webhooks import GITEE
from stage5_ops.access.secrets.store import SecretError, SecretStore
from stage5_ops.automation.jobs.documents import Started
from stage5_ops.automation.jobs.hook import Hook
from stage5_ops.automation.jobs.parameters import Parameter
from stage5_ops.automation.jobs.starting import INVALID, TRIES, JobStarter, Start
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.automation.webhooks.delivery import PING, Delivery, digest_of
from stage5_ops.automation.webhooks.documents import INVALID_PARAMS, HookResult
from stage5_ops.automation.webhooks.hook_secret import reveal
from stage5_ops.automation.webhooks.payload import Payload, printable
from stage5_ops.automation.webhooks.signatures import verified, why_incomplete, why_not_now
from stage5_ops.automation.webhooks.store import DELIVERIES, Claim, Details, Entry, HookStore, Outcome
from stage5_ops.base.runs import RunRef
from stage5_ops.history.runs.reader import RunReader

log = logging.getLogger("dts.webhooks")

NOT_SIGNED = (
    "the signature or token is wrong, or there is no such hook. An operator can see the reason: dts hook deliveries JOB"
)
"""The one answer for all that would reveal to a stranger whether a job exists."""
_FULL = phrase("hook.full", "the task queue is full; deliver it again later")
_PAUSED = phrase("pauses.hook", "the job is paused, so nothing was started; deliver it again after the pause")


@dataclass(frozen=True, slots=True)
class Arrival:
    """One request with a delivery. `request` is a new id, which stays the same if a task-api repeats its call."""

    job_id: str
    delivery: Delivery
    by: str
    request: str


class HookReceiver:
    """Thread-safe; raises Unavailable and Unanswered."""

    def __init__(self, store: TaskStore, recorder: AuditRecorder | None) -> None:
        self._store, self._recorder = store, recorder
        self._jobs, self._hooks = JobStore(store), HookStore(store)
        self._secrets, self._runs = SecretStore(store), RunReader(store)
        self._starter = JobStarter(store)

    def receive(self, arrival: Arrival) -> HookResult:
        """Return the answer for the sender."""
        for _ in range(TRIES):
            if answer := self._decide(arrival):
                self._store.observe(DELIVERIES, [answer["outcome"]])
                return cast(HookResult, answer)
        raise Unavailable(f"the job was changed {TRIES} times while its run was started")

    def _decide(self, arrival: Arrival) -> Details | None:
        """Returns None if the job was changed meanwhile: its new revision may have another hook, or none."""
        hook, parameters, revision = self._hook_of(arrival.job_id)
        if why := why_incomplete(arrival.delivery):
            return self._refuse(arrival, hook, why, answer=why)
        if hook is None:
            return self._refuse(arrival, None, "", answer=NOT_SIGNED)
        delivery = self._verified(arrival, hook)
        if isinstance(delivery, str):
            return self._refuse(arrival, hook, delivery, answer=NOT_SIGNED)
        arrival = replace(arrival, delivery=delivery)
        if why := why_not_now(delivery, self._store.now()) or self._why_spent(arrival):
            return self._refuse(arrival, hook, why, answer=why)
        self._secrets.note_use([hook.secret])
        payload = Payload(delivery)
        digest, claim = self._claim(arrival, payload.event)
        failpoint("hook-claimed")
        start = Start(arrival.job_id, payload.params(hook, parameters), f"{arrival.by}/hook:{delivery.sender}")
        start = replace(start, run_id=claim.run_id, revision=revision, digest=digest)
        # An earlier request may have ended between creating its run and settling it.
        if run := claim.run or (claim.run_id != arrival.request and self._runs.find(claim.run_id)):
            answer: Details | None = self._settle(start, run, arrival.request)
        else:
            answer = _why_no_run(hook, payload, claim) or self._start(start, hook, arrival.request)
        if answer:
            about: Details = {"event": payload.event, "deliveryId": printable(delivery.delivery_id)}
            self._record(arrival, f"{answer['outcome']}:{digest}", answer | about)
            if delivery.suspends:
                self._report(arrival.job_id, digest, answer)
        return answer

    def _report(self, job_id: str, digest: str, answer: Details) -> None:
        """The sender gets 200 for an invalid value, so only the list of problems makes it known."""
        if answer.get("code") == INVALID_PARAMS:
            self._hooks.note_invalid(job_id, digest)
        elif answer["outcome"] != Outcome.FAILED:
            self._hooks.forget_invalid(job_id, digest)

    def _claim(self, arrival: Arrival, event: str) -> tuple[str, Claim]:
        """Return the delivery's digest and claim. A known body is new only if it came with another key before."""
        digest, key = arrival.delivery.digest(), arrival.delivery.key
        keyed = key and digest_of(f"key:{digest}:{key}".encode())
        claim = self._hooks.claim(arrival.job_id, digest, arrival.request, event, keyed)
        if keyed and claim.key and keyed != claim.key:
            return keyed, self._hooks.claim(arrival.job_id, keyed, arrival.request, event)
        return digest, claim

    def _why_spent(self, arrival: Arrival) -> str:
        """Gitee signs only the time. So its signature is tied to the first body that comes with it."""
        delivery = arrival.delivery
        if delivery.sender != GITEE or not delivery.timestamp:
            return ""
        signed = digest_of(f"time:{delivery.timestamp}".encode())
        digest = delivery.digest()
        first = self._hooks.claim(arrival.job_id, signed, arrival.request, "", digest)
        if first.key == digest:
            return ""
        return phrase("hook.spent", "its signature was received before, with another body. Sign it again")

    def _hook_of(self, job_id: str) -> tuple[Hook | None, Mapping[str, Parameter], int]:
        # A job that can't be read is treated as missing, because its error would reveal to a stranger that it exists.
        with suppress(InvalidJob):
            if stored := self._jobs.get(job_id):
                return stored.job.hook, stored.job.params, stored.revision
        return None, {}, 0

    def _verified(self, arrival: Arrival, hook: Hook) -> Delivery | str:
        try:
            value = reveal(self._store, arrival.job_id, hook.secret)
        except SecretError as error:
            return str(error)
        return verified(arrival.delivery, hook.secret, value)

    def _start(self, start: Start, hook: Hook, request: str) -> Details | None:
        try:
            run = self._start_and_audit(start)
        except AlreadyDone as refusal:
            return _already_done(refusal)
        except Rejected as error:
            return _failed("INVALID_JOB", str(error))
        if run["answer"] in (Answer.OK, Answer.SAME):
            failpoint("hook-run-created")
            return self._settle(start, RunRef.of(run), request)
        if run["answer"] == Answer.SHUT:
            return _failed("JOB_PAUSED", _PAUSED)
        if run["answer"] == INVALID:
            return _failed(INVALID_PARAMS, _invalid(hook, run["problems"]))
        return _failed("QUEUE_FULL", run.get("quota", _FULL)) if run["answer"] == Answer.FULL else None

    def _start_and_audit(self, start: Start) -> Started:
        if not self._recorder:
            return self._starter.start(start)
        entry = audit_entry("job.run", [start.job_id], start.by)
        whole_entry = replace(entry, ids=[start.job_id, start.run_id])
        return self._recorder.record_change(
            lambda: self._starter.start(start),
            entries_for=lambda run: [whole_entry] if run["answer"] == Answer.OK else [],
            for_new_work={ALL_NEW_WORK: entry},
        )

    def _settle(self, start: Start, run: RunRef, request: str) -> Details:
        answer = self._hooks.settle(start.job_id, start.digest, request, run)
        if answer is Answer.CONFLICT:
            reason = phrase("hook.repeated", "the same delivery has started a run before")
            return {"outcome": Outcome.REPEATED, "reason": reason, **cast(Details, run.document())}
        if answer is Answer.OK:
            log.info("%s started as a run of %s by %s", start.run_id, start.job_id, start.by)
        return {"outcome": Outcome.STARTED, "reason": None, **cast(Details, run.document())}

    def _refuse(self, arrival: Arrival, hook: Hook | None, why: str, *, answer: str) -> Details:
        """Nothing that a stranger has written is stored, not even the name in the path unless it is a hook's."""
        if hook:
            key = f"{arrival.delivery.sender}:{id_of(why)}"
            self._record(arrival, key, {"outcome": Outcome.REFUSED, "reason": why})
        if (count := self._hooks.count_refusal(arrival.job_id if hook else "")) and self._recorder:
            entry = audit_entry(REFUSED, [arrival.job_id] if hook else [], arrival.by)
            tried = "POST /api/v1/hooks/<jobId>"
            self._recorder.record([replace(entry, problem="BAD_SIGNATURE", tried=tried, count=count)])
        return {"outcome": Outcome.REFUSED, "reason": answer}

    def _record(self, arrival: Arrival, key: str, details: Details) -> None:
        details = details | {"sender": arrival.delivery.sender, "address": caller.get().address}
        self._hooks.record(arrival.job_id, Entry(key, arrival.request, details["outcome"], details))


def _why_no_run(hook: Hook, payload: Payload, claim: Claim) -> Details | None:
    """Return the answer for a signed delivery that starts nothing."""
    if payload.event != claim.event:
        # GitHub does not sign the event. So a ping or a filtered delivery could be sent again as a push.
        english = "the same delivery was received before, with another event"
        return {"outcome": Outcome.REPEATED, "reason": phrase("hook.changed-event", english)}
    if payload.event == PING:
        return {"outcome": Outcome.PING, "reason": phrase("hook.ping", "the secret is right; a ping starts nothing")}
    if why := payload.why_other_event(hook):
        return {"outcome": Outcome.FILTERED, "reason": why}
    if (hook.params or hook.only) and not payload.is_json:
        english = "the body is not JSON, and not a form with JSON in `payload`"
        return _failed("NOT_JSON", phrase("hook.not-json", english))
    why = payload.why_other_value(hook)
    return {"outcome": Outcome.FILTERED, "reason": why} if why else None


def _already_done(refusal: AlreadyDone) -> Details:
    """It has no `code`, so the sender gets 200. Repeating the delivery at once would not help."""
    obstacle = obstacle_of(refusal)
    outcome = Outcome.FAILED if obstacle.state in ("partial", "unknown", "forgotten") else Outcome.REPEATED
    earlier = RunRef.parse(obstacle.run).document() if obstacle.run else {}
    return {"outcome": outcome, "reason": with_advice(str(refusal)), **cast(Details, earlier)}


def _failed(code: str, reason: str) -> Details:
    return {"outcome": Outcome.FAILED, "reason": reason, "code": code}


def _invalid(hook: Hook, problems: Mapping[str, str]) -> str:
    english, first = "the parameter {0}, from {1}, {2}", list(problems.items())[:5]
    return in_sequence(phrase("hook.param", english, name, hook.params.get(name, "-"), why) for name, why in first)
