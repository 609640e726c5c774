"""NotificationRules: decides which ended tasks, workflows and missed runs somebody is notified of."""

import json
import logging
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from common.domain.errors import CorruptTask, InvalidJob, InvalidSchedule
from common.domain.ids import name_of
from common.domain.status import Status
from common.features.notifications.receivers import Notify, NotifyValue, secret_of
from common.features.queries.hold import last_hold_began
from common.features.stage5.run_warnings import (
    ALLOWED_FAILURE,
    CLEAN_UP_SKIPPED,
    GUEST,
    LEFT_OUT,
    SUBTASK_FAILED,
    Warnings,
    missed_machines_error,
    task_warnings,
    without_advice,
)
from common.features.stage5.teams.projects import DEFAULT_PROJECT, OF_PROJECT, project_of_name
from common.features.stage5.teams.stored_run import StoredRun
from common.features.workflows.dependencies import failed_only_for_machines, workflow_status
from common.features.workflows.operations import task_documents
from common.features.workflows.steps import failed_steps
from common.features.workflows.store import StoredWorkflow
from common.store.clock import CLOCK_JUMP_THRESHOLD
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from common.text.timestamps import to_seconds, to_seconds_or_zero
from dts_client.param_texts import as_text
from dts_client.run_names import RunName
from dts_client.status import warning_documents
from stage5_ops.automation.descendants.family_store import ancestors_of
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.automation.notifications.audience import find_subject, parse_receivers
from stage5_ops.automation.notifications.defaults import DefaultReceivers
from stage5_ops.automation.notifications.failing.branches import (
    IN_JOB,
    MAIN,
    Branches,
    child_branch,
    followed_schedule,
    is_schedule,
)
from stage5_ops.automation.notifications.failing.jobs import newest_result
from stage5_ops.automation.notifications.failing.open_work import remaining_fields
from stage5_ops.automation.notifications.failing.reminders import plan_reminders
from stage5_ops.automation.notifications.failing.rule import Receivers, Result, on_failure, on_success
from stage5_ops.automation.notifications.failing.series import Series, find_series
from stage5_ops.automation.notifications.failing.sorting import RunSorter
from stage5_ops.automation.notifications.failures import cause_fields, cause_of, outer_receivers, tasks_at
from stage5_ops.automation.notifications.plan import Plan
from stage5_ops.automation.notifications.record import Position, Record, old_work_of
from stage5_ops.automation.notifications.store import (
    TRIED_FOR,
    FailureCounter,
    NotificationStore,
    StoredNotification,
    notification,
)
from stage5_ops.automation.notifications.streaks import REMINDER, RUN, digest, for_run, webhook_body
from stage5_ops.base.job_keys import JobKeys
from stage5_ops.base.runs import Kind, RunRef
from stage5_ops.base.work import Work
from stage5_ops.history.archive.reading.source import ArchiveUnavailable
from stage5_ops.history.runs.reader import RunReader

log = logging.getLogger("dts.notifications")

NOTICED = "noticed"
"""The field of a workflow with the end that was noticed last."""
LAST = 100
"""How many entries of a schedule's history are searched for a missed time."""
PAYLOAD_FIELDS = ("taskId", "name", "workflow", "status", "attempt", "agent", "reason", "exitCode", "error")
LONGEST_VALUE = 100
"""How many characters of a parameter a message has."""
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
    whole: StoredRun = field(default_factory=lambda: StoredRun({}), kw_only=True)
    """The run itself, or for a step its workflow."""

    @property
    def whole_ref(self) -> RunRef:
        workflow_id = self.data.get("workflow")
        return RunRef("workflow", workflow_id) if workflow_id else self.ref

    @property
    def step(self) -> str:
        """For a step, a dot and its name."""
        return self.run.removeprefix(self.whole_ref.id)

    @property
    def params(self) -> Mapping[str, object]:
        return json_object(self.whole.job_params_json)

    @property
    def work_digest(self) -> str:
        """Dates count, because a success for Tuesday says nothing about Monday. So does the item of a step."""
        return digest(json.dumps([self.step, Work.of(self.params).digests], sort_keys=True))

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


class NotificationRules:
    """Finds the messages that follow from a note, and stores nothing. Thread-safe."""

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

    def plan(self, note: str, empty: Plan) -> Plan:
        """Return what follows from a note; nothing if it is invalid. Raises Unavailable.

        The end of a run fills the `empty` plan. What each end reads goes through its cache, or a backlog would grow.
        """
        try:
            payload = json.loads(note)
            if "remind" in payload:
                return self._reminders(payload)
            if "event" in payload:
                return self._reported(payload)
            return self._missed(payload) if "schedule" in payload else self._ended(payload, empty)
        except (ValueError, KeyError, TypeError, CorruptTask, InvalidSchedule) as error:
            # Somebody has changed the data. Without this note, the others can be read.
            log.warning("a notification is not sent, because its data is invalid: %s", error)
            return Plan(self._notifications)

    def _ended(self, payload: Mapping[str, Any], plan: Plan) -> Plan:
        for end in plan.cached(json.dumps(payload), list[EndEvent], self._ends(payload)):
            plan.counts.extend(end.marks)
            if end.status is not Status.CANCELLED:
                self._add_result(end, payload["at"], plan)
        return plan

    def _add_result(self, end: EndEvent, at: str, plan: Plan) -> None:
        """Add the messages about a failure or a success to the plan."""
        ancestors = plan.cached(end.whole_ref, ancestors_of, self._store, end.whole_ref)
        key = end.ref, end.data.get("attempt"), at
        series = None
        if not ancestors:
            series = plan.cached(key, find_series, self._store, end.whole_ref.id, end.whole, self._project_of)
        started_by = end.whole.job_started_by
        schedule = series.id if series and series.schedule and series.has_started(end.run, started_by) else ""
        cause = plan.cached(key, cause_fields, self._store, *key) if end.status is Status.FAILED else {}
        receivers = [*end.receivers, *self._added_receivers(end, series, plan)]
        addressed = [
            (for_run(receiver, end.whole_ref.id), self._defaults.address_of(receiver)) for receiver in receivers
        ]
        position = Position(end.whole.created_at or at, end.whole.job_number, end.whole_ref.id)
        branch = None if ancestors else plan.cached(key, self._branch_of, end, series)
        result = Result(
            position,
            cause_of({**end.data, **cause}),
            to_seconds(at),
            is_scheduled=bool(schedule) or (branch is not None and is_schedule(started_by)),
            has_reminders=bool(schedule),
            is_unplanned=branch == self._sorter(end, series).unplanned,
            work=Work.without_dates(end.params),
            old_work=old_work_of(end.whole.job_id, end.params),
        )
        events, standing = self._apply_rule(end, series, result, addressed, plan, branch=branch)
        if ancestors:
            # The success of a descendant would look like that of the whole run.
            events = ["" if event == "succeeded" else event for event in events]
        due = [
            (receiver, event)
            for receiver, event in zip(receivers, events, strict=True)
            if event and not end.is_left_to_outer_run(event, receiver)
        ]
        due += [(receiver, "warning") for receiver in self._warned(end, series, plan)]
        for receiver, event in due:
            data = {**end.data, "schedule": schedule, **standing, "finishedAt": at}
            data["warnings"] = warning_documents(end.warnings) or None
            data |= {"run": self._runs.name_of(end.ref), **ancestors}
            data["jobTitle"] = self._title_of(_job_of_run(data["run"]), end.project)
            data |= cause if self._output else {}
            if event == "recovered" and series:
                data |= plan.cached(series.owner, remaining_fields, self._store, series.owner, end.project)
            body = webhook_body(end.kind, event, at, data)
            job = self._notifications.job_of(end.ref.key(self._store.keys)) if secret_of(receiver.url) else ""
            for fields in self._notification(receiver, end.run, body, job, end.project):
                plan.notifications.append({**fields, StoredNotification.work.name: end.work_digest})

    def _job_of(self, end: EndEvent) -> str:
        """Return the job of the whole run, or ''. The earlier runs of an adopted job stay in `default`."""
        job_id = end.whole.job_id
        return job_id if job_id and self._project_of(job_id) == end.whole.project else ""

    def _sorter(self, end: EndEvent, series: Series | None) -> RunSorter:
        return RunSorter(self._store, series or Series(end.whole.job_id, is_job=True, schedule=None))

    def _branch_of(self, end: EndEvent, series: Series | None) -> str | None:
        """Return None for a run that counts alone."""
        if series:
            return self._sorter(end, series).branch_of(end.whole_ref.id, end.whole.job_started_by, end.params)
        return child_branch(self._store, end.whole) if self._job_of(end) else None

    def _added_receivers(self, end: EndEvent, series: Series | None, plan: Plan) -> list[Notify]:
        """Return the receivers that the job has got since this run was created, like a corrected URL."""
        if not series or end.step or series.job_id != end.job:
            return []
        known = {self._defaults.address_of(receiver).exact for receiver in end.receivers}
        defaults = self._defaults.of(end.project)
        present = plan.cached((series.id, series.is_job), Series.definition, series, self._store, defaults)
        if present.trusted and not end.whole.trusted:
            # Somebody else wrote this run, and must not use an admin's headers or secret.
            return []
        return [receiver for receiver in present.receivers if self._defaults.address_of(receiver).exact not in known]

    def _apply_rule(
        self,
        end: EndEvent,
        series: Series | None,
        result: Result,
        receivers: Receivers,
        plan: Plan,
        *,
        branch: str | None,
    ) -> tuple[list[str], dict[str, object]]:
        """Update the records. Returns the event for each receiver, and the fields that hold the job's state."""
        keys = self._store.keys
        addresses = [address for _, address in receivers]
        run = plan.read_record(end.ref.key(keys), end.ref.key(keys), addresses, result.at)
        branches = Branches(plan, keys, self._job_of(end), end.step)
        sorter = self._sorter(end, series)
        others: dict[str, Record] = {}
        job = Record()
        if branch and branch.startswith(IN_JOB):
            job = branches.read(branch)
        elif series:
            old_key = keys.schedule(series.id) if series.schedule else ""
            job = plan.read_record(series.key(keys), old_key, addresses, result.at, end.step)
        is_new_follower = followed_schedule(branch or MAIN) and sorter.unplanned == MAIN and not job.failures
        if is_new_follower and (main := branches.read(MAIN)).is_scheduled and result.repeats(main):
            # Earlier releases counted the runs of a follower in its main branch.
            job = main
            others[MAIN] = Record()
        self._correct_newest(job, None if end.step else series, branch or MAIN, result.at)
        compared: list[Work | None] = []
        newer_status = None
        if result.position < job.newest:
            newer_status = Status.FAILED if job.failures else Status.SUCCESS
        if end.status is Status.FAILED:
            self._allow_for_restore(job, result.at, plan)
            events = on_failure(job, run, result, receivers)
            failures = job.failures if result.is_scheduled and not newer_status else run.failures
        else:
            # Only a job with parameters needs a record for the runs with other ones.
            others = (
                branches.others(branch, sorter.unplanned if end.params else MAIN, is_scheduled=result.is_scheduled)
                | others
            )
            split = sorter.split(result, branch or MAIN, others)
            compared = [record.work for record in (job, *split.ended)]
            failures = sum(record.failures for record in (job, *split.ended)) or run.failures
            events = on_success(job, run, result, receivers, split)
        plan.write_record(end.ref.key(keys), run)
        if branch is not None:
            branches.write({**others, branch: job})
        differing = None
        # The values of a follower can be the output of a task.
        if series and end.params and any(events) and self._output:
            # A follower has no usual values: each schedule can give it others.
            usual = Work({}) if followed_schedule(branch or MAIN) else sorter.usual_work
            differing = _differing_params(end.params, [usual, *compared])
        return events, {"failures": failures, "newestStatus": newer_status, "differingParams": differing}

    def _correct_newest(self, job: Record, series: Series | None, branch: str, now: float) -> None:
        if series and job.newest == Position():
            status = Status.FAILED if job.failures else Status.SUCCESS
            job.newest = newest_result(self._store, series, branch, status, before=now)
        if to_seconds_or_zero(job.newest.created_at) > now:
            # The clock has gone back.
            job.newest = Position()

    def _allow_for_restore(self, job: Record, now: float, plan: Plan) -> None:
        """Receivers may have got `recovered` after the backup was made, so the next failure is news to them."""
        if not job.reports:
            return
        restored_at = plan.cached("", last_hold_began, self._store.redis, self._store.keys)
        if restored_at <= now:
            job.forget_causes_before(restored_at)

    def _reminders(self, payload: Mapping[str, Any]) -> Plan:
        plan = Plan(self._notifications)
        project = payload["project"]
        try:
            reminders = plan_reminders(self._store, self._defaults, project, payload["at"], plan)
        except ArchiveUnavailable:
            # The next check leaves another note. This one must not hold up those behind it.
            return Plan(self._notifications)
        for reminder in reminders:
            first = reminder.series[0]
            titles = self._titles([series.job_id for series in reminder.series], project)
            body = webhook_body(REMINDER, "", payload["at"], {"scheduleId": first.id, **reminder.document(titles)})
            plan.notifications.extend(self._notification(reminder.receiver, first.id, body, first.job_id, project))
        return plan

    def _warned(self, end: EndEvent, series: Series | None, plan: Plan) -> list[Notify]:
        """Return who gets the warnings of a run, and add to the plan what to store about them."""
        # A project has accepted its loans, and a subtask has sent its own message.
        warnings = tuple(warning for warning in end.warnings if warning.kind not in (GUEST, SUBTASK_FAILED))
        keys = self._store.keys
        workflow_id = end.data.get("workflow")
        receivers = _warning_receivers(end.receivers) if warnings else []
        owner = ""
        if series and RUN.fullmatch(end.run):
            # A schedule has its own row, so that the warning of a run by hand does not hide those of scheduled runs.
            owner = keys.schedule(series.id) if series.schedule else series.key(keys)
        elif end.job and not workflow_id and self._project_of(end.job) == end.project:
            owner = JobKeys(keys).job(end.job)
        if owner:
            receivers = self._with_new_losses(receivers, warnings, FailureCounter(owner, WARNED + end.step), plan)
        if receivers and workflow_id and (stored := self._store.workflows([workflow_id])[0]):
            # The receivers of the workflow get one message at its end, and the others one from its first such task.
            later = {receiver.url for receiver in _warning_receivers(self._of_workflow(stored))}
            receivers = [
                receiver
                for receiver in receivers
                if receiver.url not in later and _receiver_mark(receiver) not in stored.fields
            ]
            marks = [
                FailureCounter(keys.workflow(workflow_id), _receiver_mark(receiver), "1") for receiver in receivers
            ]
            plan.counts.extend(marks)
        return receivers

    def _with_new_losses(
        self, receivers: Sequence[Notify], warnings: Warnings, row: FailureCounter, plan: Plan
    ) -> list[Notify]:
        """Return those who don't know all losses of this run. A run without warnings ends the row."""
        known = set(plan.read(row.owner, row.field).split()) if warnings else set()
        # The losses that earlier releases have stored have no address, and count for all receivers.
        losses = _losses(warnings) - known
        marks = [{f"{self._defaults.address_of(receiver).exact}:{loss}" for loss in losses} for receiver in receivers]
        plan.write(row.owner, row.field, " ".join(sorted(known.union(*marks))))
        return [receiver for receiver, own in zip(receivers, marks, strict=True) if not own <= known]

    def _missed(self, payload: Mapping[str, Any]) -> Plan:
        """Return what follows from times of a schedule at which nothing could run."""
        schedule_id = payload["schedule"]
        (stored,) = self._store.schedules([schedule_id])
        if stored is None:
            return Plan(self._notifications)
        schedule, project = stored.schedule, self._project_of(schedule_id)
        own = schedule.notify or (schedule.task or schedule.workflow or schedule).notify or self._of_job(schedule.job)
        receivers = [
            receiver for receiver in parse_receivers(own) or self._defaults.of(project) if "missed" in receiver.on
        ]
        if receivers and not (own or self._defaults.own(project)) and self._follows_jump(payload["at"]):
            # The problem clock-jumped is one message for all schedules.
            receivers = [receiver for receiver in receivers if "problem" not in receiver.on]
        if not receivers:
            return Plan(self._notifications)
        noted = {"at": payload["at"], "outcome": "missed"}
        history = self._store.schedule_history(schedule_id, LAST)
        last: Mapping[str, Any] = next((entry for entry in reversed(history) if noted.items() <= entry.items()), {})
        data = {"scheduleId": schedule_id, "count": payload["count"], "jobTitle": self._title_of(schedule.job, project)}
        data |= {name: last.get(name) for name in ("time", "until", "reason")}
        body = webhook_body("schedule", "missed", payload["at"], data)
        each = (self._notification(receiver, schedule_id, body, schedule.job or "", project) for receiver in receivers)
        return Plan(self._notifications, [fields for notification in each for fields in notification])

    def _follows_jump(self, at: str) -> bool:
        """Return whether the store's clock jumped ahead at this timestamp."""
        self._store.retention_time()  # It notices a long jump that no process has seen yet.
        jump = self._store.last_clock_jump()
        return jump is not None and jump.kind != "back" and abs(to_seconds(at) - jump.after) <= CLOCK_JUMP_THRESHOLD

    def _reported(self, payload: Mapping[str, Any]) -> Plan:
        """Return what follows from an event that is not an end (stage5_ops.automation.notifications.audience)."""
        subject, event = find_subject(self._store, payload), payload["event"]
        data = {**subject.data, **(payload.get("data") or {})}
        ref = RunRef("workflow", data.get("workflow", "")) if data.get("scope") == "workflow" else RunRef.find(payload)
        data["run"] = ref and self._runs.name_of(ref)
        data["jobTitle"] = self._title_of(_job_of_run(data["run"]) or data.get("job"), subject.project)
        body = webhook_body(subject.kind, event, payload["at"], data)
        receivers = subject.receivers(event, self._defaults.of(subject.project))
        each = (
            self._notification(receiver, subject.id, body, subject.job_of(receiver), subject.project)
            for receiver in receivers
        )
        return Plan(self._notifications, [fields for notification in each for fields in notification])

    def _title_of(self, job_id: str | None, project: str) -> str | None:
        return self._titles([job_id], project).get(job_id) if job_id else None

    def _titles(self, job_ids: Sequence[str], project: str) -> dict[str, str]:
        """Return the titles of jobs by their ids, without the jobs that another project has adopted."""
        own = [job_id for job_id in job_ids if job_id and self._project_of(job_id) == project]
        return {job.job_id: job.title for job in JobStore(self._store).summaries(own)}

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
            workflow = self._store.workflows([payload["workflow"]])[0] if payload.get("workflow") else None
            warnings = (*_left_out(payload, workflow), *task_warnings(payload)) if status is Status.SUCCESS else ()
            job = payload.get("job", "")
            whole = workflow or StoredRun(payload)
            yield EndEvent(
                "task", payload["taskId"], status, receivers, data, (), warnings, job, (), project, whole=whole
            )
        if payload.get("notifies") == "workflow":
            yield from self._workflow(payload)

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
        if payload.get("workflowStatus") == Status.FAILED and (status is not Status.FAILED or ended > payload["at"]):
            # It was retried while its note waited.
            status, ended = Status.FAILED, f"retried after {payload['at']}"
        if not status.final or stored.fields.get(NOTICED) == ended:
            return
        failed = (
            failed_steps(tasks_at(self._store, task_documents(stored, tasks), payload["at"]))
            if status is not Status.SUCCESS
            else []
        )
        warnings = stored.warnings(tasks)
        error = _error_of_workflow(failed, warnings)
        if failed_only_for_machines(tasks):
            error = missed_machines_error(stored.warnings_json)
        data = {"workflowId": workflow_id, "status": status, "error": error}
        marks = [FailureCounter(self._store.keys.workflow(workflow_id), NOTICED, ended)]
        if status is not Status.SUCCESS:
            warnings = ()
        job = stored.job_id
        outer = list(outer_receivers(self._store, stored, self._defaults.of(stored.project)))
        yield EndEvent(
            "workflow", workflow_id, status, receivers, data, marks, warnings, job, outer, stored.project, whole=stored
        )


def _differing_params(params: Mapping[str, object], others: Sequence[Work | None]) -> dict[str, str] | None:
    work = Work.without_dates(params)
    names = {name for other in others if other for name in work.differences(other)}
    return {name: as_text(value)[:LONGEST_VALUE] for name, value in params.items() if name in names} or None


def _job_of_run(run_name: str | None) -> str:
    name = RunName.parse(run_name or "")
    return name.job_id if name else ""


def _error_of_workflow(failed: Sequence[str], warnings: Warnings) -> str | None:
    """Name the failed steps, and the rollbacks and clean-ups that were skipped because they lacked a value."""
    if not failed:
        return None
    skipped = [warning.message for warning in warnings if warning.kind == CLEAN_UP_SKIPPED]
    return ". ".join([f"failed: {', '.join(failed[:10])}", *skipped[:3]])


def _left_out(payload: Mapping[str, Any], workflow: StoredWorkflow | None) -> Warnings:
    """Return the machines that were left out, for the own receivers of a task with `onEach`."""
    if workflow and name_of(payload["taskId"], workflow.workflow_id).rpartition(".")[0] in workflow.each:
        return workflow.warnings(())
    return ()


def _warning_receivers(receivers: Sequence[Notify]) -> list[Notify]:
    """Return those that get warnings. A receiver of failures also gets warnings."""
    return [receiver for receiver in receivers if "warning" in receiver.on or "failed" in receiver.on]


def _losses(warnings: Warnings) -> set[str]:
    """Another machine or failed step is another loss. Another file is not, because names often contain the date."""
    named = LEFT_OUT, ALLOWED_FAILURE
    return {digest(without_advice(warning.message) if warning.kind in named else warning.kind) for warning in warnings}


def _receiver_mark(receiver: Notify) -> str:
    """Return the field of a workflow which says that one of its tasks has warned this receiver."""
    return f"{WARNED}:{digest(receiver.url)}"
