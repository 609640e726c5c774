"""NotificationRules: decides which ended tasks, workflows and missed runs somebody is notified of."""

import json
import logging
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cache, partial
from hashlib import sha256
from typing import Any

from common.domain.errors import CorruptTask, InvalidSchedule
from common.domain.ids import name_of
from common.domain.status import Status
from common.features.notifications.receivers import Notify, NotifyValue, secret_of
from common.features.stage5.run_warnings import (
    ALLOWED_FAILURE,
    GUEST,
    LEFT_OUT,
    SUBTASK_FAILED,
    Warnings,
    task_warnings,
    without_advice,
)
from common.features.stage5.teams.projects import DEFAULT_PROJECT, OF_PROJECT, project_of_name
from common.features.workflows.dependencies import workflow_status
from common.features.workflows.operations import task_documents
from common.features.workflows.steps import failed_steps
from common.features.workflows.store import StoredWorkflow
from common.store.clock import SMALL_STEP
from common.store.tasks import TaskStore
from common.text.timestamps import to_seconds
from dts_client.status import warning_documents
from stage5_ops.automation.descendants.family_store import ancestors_of
from stage5_ops.automation.jobs.errors import InvalidJob
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.automation.notifications.audience import find_subject, parse_receivers
from stage5_ops.automation.notifications.defaults import DefaultReceivers
from stage5_ops.automation.notifications.failures import cause_fields, outer_receivers, tasks_at
from stage5_ops.automation.notifications.store import (
    TRIED_FOR,
    FailureCounter,
    NotificationStore,
    StoredNotification,
    notification,
)
from stage5_ops.automation.notifications.streaks import RUN, FailureStreak, for_run, update_streak, webhook_body
from stage5_ops.base.job_keys import JobKeys
from stage5_ops.base.runs import Kind, RunRef
from stage5_ops.history.runs.reader import RunReader

log = logging.getLogger("dts.notifications")

FIELD, NOTICED = "failing", "noticed"
"""Fields of hashes: failures in a row, and the end of a workflow that was noticed last."""
LAST = 100
"""How many entries of a schedule's history are searched for a missed time."""
PAYLOAD_FIELDS = ("taskId", "name", "workflow", "status", "attempt", "agent", "reason", "exitCode", "error")
WARNED = "warned"
"""The field of a schedule or job with the losses that were reported in this row of runs with warnings."""


@dataclass(frozen=True, slots=True)
class EndEvent:
    """The end of a task or a workflow, and who is notified of it."""

    kind: Kind
    run: str
    """The id of the task or workflow."""
    status: Status
    receivers: Sequence[Notify]
    data: Mapping[str, Any]
    marks: Sequence[FailureCounter] = ()
    """Keeps an end from counting twice: several tasks of a workflow can leave a note."""
    warnings: Warnings = ()
    job: str = ""
    outer: Sequence[Notify] = ()
    """For a child run, the receivers of the runs around it."""
    project: str = DEFAULT_PROJECT

    @property
    def ref(self) -> RunRef:
        return RunRef(self.kind, self.run)

    def is_left_to_outer_run(self, event: str, receiver: Notify) -> bool:
        """Return whether the receiver gets this event from a run around this one."""
        return event in ("failed", "recovered") and any(
            (outer.url, outer.headers) == (receiver.url, receiver.headers)
            and event in outer.on
            and outer.after <= receiver.after
            for outer in self.outer
        )


@dataclass(frozen=True, slots=True)
class Plan:
    """What follows from a note, provided that its counts still have the values in `assumed`. Internal."""

    notifications: list[Mapping[str, str]] = field(default_factory=list)
    counts: list[FailureCounter] = field(default_factory=list)
    assumed: dict[tuple[str, str], str] = field(default_factory=dict)

    def is_outdated(self, written: Mapping[tuple[str, str], str]) -> bool:
        places = {(count.owner, count.field) for count in self.counts}
        return any(written[place] != self.assumed.get(place) for place in places & written.keys())


class NotificationRules:
    """Finds the messages that follow from a note, and stores nothing. Thread-safe. Internal."""

    def __init__(self, store: TaskStore, defaults: Sequence[Notify], *, output: bool) -> None:
        self._store, self._output = store, output
        self._notifications, self._runs = NotificationStore(store), RunReader(store)
        self.use_defaults(defaults)

    def use_defaults(self, receivers: Sequence[Notify]) -> None:
        """Replace the server's default receivers."""
        self._defaults = DefaultReceivers(self._store, receivers)

    def refresh(self) -> None:
        """Forget the receivers of projects, which may have changed. Call it between two batches."""
        self._defaults = DefaultReceivers(self._store, self._defaults.of_server)

    def plan(self, note: str) -> Plan:
        """Return what follows from a note; nothing if it is invalid. Raises Unavailable."""
        try:
            payload = json.loads(note)
            if "event" in payload:
                return self._reported(payload)
            return self._missed(payload) if "schedule" in payload else self._ended(payload)
        except (ValueError, KeyError, TypeError, CorruptTask, InvalidSchedule) as error:
            # Somebody has changed the data. Without this note, the others can be read.
            log.warning("a notification is not sent, because its data is invalid: %s", error)
            return Plan()

    def _read_count(self, where: FailureCounter, plan: Plan) -> str:
        return plan.assumed.setdefault((where.owner, where.field), self._notifications.counted(where) or "")

    def _ended(self, payload: Mapping[str, Any]) -> Plan:
        plan = Plan()
        for end in self._ends(payload):
            first, schedule = self._count_of(end)
            plan.counts.extend(end.marks)
            warned = self._warned(end, first, schedule, plan)
            cause = cache(partial(cause_fields, self._store, end.ref, end.data.get("attempt"), payload["at"]))
            workflow_id = end.data.get("workflow")
            ancestors = ancestors_of(self._store, RunRef("workflow", workflow_id) if workflow_id else end.ref)
            for number, receiver in enumerate(end.receivers):
                # Each receiver has its own count, because each has its own `after`.
                where = first._replace(field=f"{first.field}:{number}") if number else first
                before = FailureStreak.parse(self._read_count(where, plan))
                rule = for_run(receiver, (workflow_id or end.run) if schedule else "")
                row, event = update_streak(before, end.status, _for_descendant(receiver) if ancestors else rule)
                plan.counts.append(where._replace(value=str(row)))
                event = "" if end.is_left_to_outer_run(event, receiver) else event
                for name in filter(None, (event, "warning" if receiver in warned else "")):
                    failures = row.failures or before.failures
                    data = {**end.data, "schedule": schedule, "failures": failures, "finishedAt": payload["at"]}
                    data["warnings"] = warning_documents(end.warnings) or None
                    data |= {"run": self._runs.name_of(end.ref), **ancestors}
                    data |= cause() if name == "failed" and self._output else {}
                    body = webhook_body(end.kind, name, payload["at"], data)
                    job = self._notifications.job_of(end.ref.key(self._store.keys)) if secret_of(receiver.url) else ""
                    plan.notifications.extend(self._notification(receiver, end.run, body, job, end.project))
        return plan

    def _warned(self, end: EndEvent, counter: FailureCounter, schedule: str, plan: Plan) -> list[Notify]:
        """Return who gets the warnings of a run, and add to the plan what to store about them."""
        # A project has accepted its loans, and a subtask has sent its own message.
        warnings = tuple(warning for warning in end.warnings if warning.kind not in (GUEST, SUBTASK_FAILED))
        keys, new = self._store.keys, bool(warnings)
        workflow_id, own_job = end.data.get("workflow"), self._project_of(end.job) == end.project
        if end.status is not Status.CANCELLED and (schedule or (end.job and not workflow_id and own_job)):
            owner = keys.schedule(schedule) if schedule else JobKeys(keys).job(end.job)
            where = FailureCounter(owner, counter.field.replace(FIELD, WARNED, 1))
            row, new = _update_row(self._read_count(where, plan), warnings)
            plan.counts.append(where._replace(value=row))
        receivers = _warning_receivers(end.receivers) if new else []
        if receivers and workflow_id and (stored := self._store.workflows([workflow_id])[0]):
            # The receivers of the workflow get one message at its end, and the others one from its first such task.
            later = {receiver.url for receiver in _warning_receivers(self._of_workflow(stored))}
            receivers = [one for one in receivers if one.url not in later and _receiver_mark(one) not in stored.fields]
            marks = [FailureCounter(keys.workflow(workflow_id), _receiver_mark(one), "1") for one in receivers]
            plan.counts.extend(marks)
        return receivers

    def _missed(self, payload: Mapping[str, Any]) -> Plan:
        """Return what follows from times of a schedule at which nothing could run."""
        schedule_id = payload["schedule"]
        (stored,) = self._store.schedules([schedule_id])
        if stored is None:
            return Plan()
        schedule, project = stored.schedule, self._project_of(schedule_id)
        own = schedule.notify or (schedule.task or schedule.workflow or schedule).notify or self._of_job(schedule.job)
        receivers = [one for one in parse_receivers(own) or self._defaults.of(project) if "missed" in one.on]
        if receivers and not (own or self._defaults.own(project)) and self._follows_jump(payload["at"]):
            # The problem clock-jumped is one message for all schedules.
            receivers = [one for one in receivers if "problem" not in one.on]
        if not receivers:
            return Plan()
        noted = {"at": payload["at"], "outcome": "missed"}
        history = self._store.schedule_history(schedule_id, LAST)
        last: Mapping[str, Any] = next((one for one in reversed(history) if noted.items() <= one.items()), {})
        data = {"scheduleId": schedule_id, "count": payload["count"]}
        data |= {name: last.get(name) for name in ("time", "until", "reason")}
        body = webhook_body("schedule", "missed", payload["at"], data)
        each = (self._notification(receiver, schedule_id, body, schedule.job or "", project) for receiver in receivers)
        return Plan([fields for one in each for fields in one])

    def _follows_jump(self, at: str) -> bool:
        """Return whether the store's clock jumped ahead at this timestamp."""
        self._store.retention_time()  # It notices a long jump that no process has seen yet.
        jump = self._store.last_clock_jump()
        return jump is not None and jump.kind != "back" and abs(to_seconds(at) - jump.after) <= SMALL_STEP

    def _reported(self, payload: Mapping[str, Any]) -> Plan:
        """Return what follows from an event that is not an end (stage5_ops.automation.notifications.audience)."""
        subject, event = find_subject(self._store, payload), payload["event"]
        data = {**subject.data, **(payload.get("data") or {})}
        ref = RunRef("workflow", data.get("workflow", "")) if data.get("scope") == "workflow" else RunRef.find(payload)
        body = webhook_body(subject.kind, event, payload["at"], data | {"run": ref and self._runs.name_of(ref)})
        receivers = subject.receivers(event, self._defaults.of(subject.project))
        each = (self._notification(one, subject.id, body, subject.job_of(one), subject.project) for one in receivers)
        return Plan([fields for one in each for fields in one])

    def _project_of(self, name: str) -> str:
        return project_of_name(name, self._defaults.projects)

    def _of_job(self, job_id: str | None) -> NotifyValue | None:
        """Return the `notify` of a job's task or workflow; None if the job is missing or damaged."""
        with suppress(InvalidJob):
            stored = JobStore(self._store).get(job_id) if job_id else None
            if runs := stored and (stored.job.task or stored.job.workflow):
                return runs.notify
        return None

    def _notification(
        self, notify: Notify, about: str, body: Mapping[str, Any], job: str, project: str
    ) -> list[Mapping[str, str]]:
        if self._store.now() - to_seconds(body["timestamp"]) > TRIED_FOR:
            # No task-manager ran for a long time, or this was an earlier stage until now.
            log.warning("the notification about %s is not sent, because it is more than a day late", about)
            return []
        if project != DEFAULT_PROJECT:
            body = {**body, "data": {**body["data"], "project": project}}
            if any(notify is default for default in self._defaults.of(project)):
                job = OF_PROJECT if self._defaults.own(project) else ""
        of_job = {StoredNotification.job_id.name: job} if job and secret_of(notify.url) else {}
        for number, default in enumerate(self._defaults.of_server):
            if notify is default:
                # A default is read again when it is sent: it may be a secret, and is stored nowhere.
                return [{**notification("", about, body, default=number), **of_job}]
        return [{**notification(notify.url, about, body, notify.headers), **of_job}]

    def _ends(self, payload: Mapping[str, Any]) -> Iterator[EndEvent]:
        """Yield what has ended with this task: the task itself, and perhaps its workflow."""
        status, project = Status(payload["status"]), payload.get("project", DEFAULT_PROJECT)
        receivers = parse_receivers(json.loads(payload.get("notify") or "null"))
        if not receivers and payload.get("notifies") == "default":
            receivers = self._defaults.of(project)
        if receivers:
            numbers = {name: int(payload[name]) for name in ("attempt", "exitCode") if payload.get(name)}
            data = {name: payload.get(name) for name in PAYLOAD_FIELDS} | numbers
            warnings = (*self._left_out(payload), *task_warnings(payload)) if status is Status.SUCCESS else ()
            job = payload.get("job", "")
            yield EndEvent("task", payload["taskId"], status, receivers, data, (), warnings, job, project=project)
        if payload.get("notifies") == "workflow":
            yield from self._workflow(payload)

    def _left_out(self, payload: Mapping[str, Any]) -> Warnings:
        """Return the machines that were left out, for the own receivers of a task with `onEach`."""
        stored = self._store.workflows([payload["workflow"]])[0] if payload.get("workflow") else None
        if stored and name_of(payload["taskId"], stored.workflow_id).rpartition(".")[0] in stored.each:
            return stored.warnings(())
        return ()

    def _of_workflow(self, stored: StoredWorkflow) -> list[Notify]:
        return parse_receivers(json.loads(stored.spec_json or "{}").get("notify")) or self._defaults.of(stored.project)

    def _workflow(self, payload: Mapping[str, Any]) -> Iterator[EndEvent]:
        """Yield the end of a workflow, if all its tasks have ended and nobody has noticed that so far."""
        workflow_id = payload["workflow"]
        (stored,) = self._store.workflows([workflow_id])
        if stored is None:
            return
        receivers = self._of_workflow(stored)
        if not receivers:
            return
        tasks = self._store.members(stored)
        status = workflow_status(tasks)
        ended = max((task.finished_at for task in tasks), default="")
        if payload.get("workflowStatus") == Status.FAILED and status is not Status.FAILED:
            # It was retried while its note waited.
            status, ended = Status.FAILED, f"retried after {payload['at']}"
        if not status.final or stored.fields.get(NOTICED) == ended:
            return
        failed = (
            failed_steps(tasks_at(self._store, task_documents(stored, tasks), payload["at"]))
            if status is not Status.SUCCESS
            else []
        )
        data = {"workflowId": workflow_id, "status": status, "error": f"failed: {', '.join(failed[:10])}"}
        marks = [FailureCounter(self._store.keys.workflow(workflow_id), NOTICED, ended)]
        warnings, job = stored.warnings(tasks) if status is Status.SUCCESS else (), stored.job_id
        shown = data if failed else data | {"error": None}
        outer = list(outer_receivers(self._store, stored, self._defaults.of(stored.project)))
        yield EndEvent("workflow", workflow_id, status, receivers, shown, marks, warnings, job, outer, stored.project)

    def _count_of(self, end: EndEvent) -> tuple[FailureCounter, str]:
        """Return where its failures in a row are counted, and its schedule: the runs of a schedule count together."""
        keys = self._store.keys
        run = RUN.fullmatch(end.run)
        if run and self._project_of(run[1]) == end.project and self._store.schedules([run[1]])[0]:
            return FailureCounter(keys.schedule(run[1]), f"{FIELD}{run[3] or ''}"), run[1]
        return FailureCounter(end.ref.key(keys), FIELD), ""


def _for_descendant(receiver: Notify) -> Notify:
    """A descendant runs once, so `after` would hide its failure. Its success would look like that of the whole run."""
    return receiver.model_copy(update={"after": 1, "on": [event for event in receiver.on if event != "succeeded"]})


def _warning_receivers(receivers: Sequence[Notify]) -> list[Notify]:
    """Return those that get warnings. Who wants to know of failures wants to know of these too."""
    return [receiver for receiver in receivers if "warning" in receiver.on or "failed" in receiver.on]


def _update_row(row: str, warnings: Warnings) -> tuple[str, bool]:
    """Return the field WARNED after one more run, and whether that run has a new loss.

    A run without warnings ends the row. Another machine or failed step is a new loss. Another file is not, because
    the names of files often contain the date.
    """
    known = set(row.split())
    named = LEFT_OUT, ALLOWED_FAILURE
    losses = {
        _digest(without_advice(warning.message) if warning.kind in named else warning.kind) for warning in warnings
    }
    return " ".join(sorted(known | losses)) if losses else "", not losses <= known


def _receiver_mark(receiver: Notify) -> str:
    """Return the field of a workflow which says that one of its tasks has warned this receiver."""
    return f"{WARNED}:{_digest(receiver.url)}"


def _digest(text: str) -> str:
    return sha256(text.encode(errors="replace")).hexdigest()[:12]
