"""Steps that name a job with a workflow: each starts a child run, and ends as that run does.

The scripts that create or retry the child run also set the step's `childRound` (scripts/ends.lua).
Most cancels don't come here: scripts/take_steps.lua passes them on.
"""

import hashlib
import json
from dataclasses import replace

from common.domain.errors import InvalidWorkflow, NeedsAdmin, QueueFull
from common.domain.status import Answer, Status
from common.domain.tracing import acting_as
from common.features.stage5.flows.references import Reference, reference_in
from common.features.stage5.flows.steps import StepPlan
from common.features.stage5.run_warnings import missed_machines_error
from common.features.workflows.dependencies import failed_only_for_machines, workflow_status
from common.features.workflows.operations import retry_failed
from common.features.workflows.store import StoredWorkflow
from common.process.failpoints import failpoint
from common.redis_client.fields import Field
from common.store.tasks import TaskStore
from common.text.formatting import compact_json
from common.text.phrases import phrase
from common.text.timestamps import to_seconds
from stage5_ops.automation.jobs.child_retry import is_undone
from stage5_ops.automation.jobs.flows.run_values import read_child_values
from stage5_ops.automation.jobs.flows.steps import End, Step, Wait
from stage5_ops.automation.jobs.flows.usage import drop_value
from stage5_ops.automation.jobs.inputs import listed
from stage5_ops.automation.jobs.machines import machine_of, pins_of, steps_around
from stage5_ops.automation.jobs.resolver import scheduled_time
from stage5_ops.automation.jobs.starting import Cause, JobStarter, Start
from stage5_ops.base.runs import RunRef
from stage5_ops.base.store.runs import read_workflows
from stage5_ops.base.store.tasks import StoredTask, read_tasks

_OF_PARENT = (
    *(StoredWorkflow.job_id, StoredWorkflow.job_started_by, StoredWorkflow.created_by, StoredWorkflow.created_at),
    *(StoredWorkflow.lineage_json, StoredWorkflow.parent, StoredWorkflow.trusted, StoredWorkflow.untrusted_params),
    *(StoredWorkflow.added_machines, StoredWorkflow.has_decisions, StoredWorkflow.first_created_at),
    *(StoredWorkflow.tracked, StoredWorkflow.timezone),
)


class ChildRuns:
    """The kind of server step (steps.Kind)."""

    def __init__(self, store: TaskStore, by: str) -> None:
        self._store, self._by = store, by
        self._starter = JobStarter(store)

    def advance(self, step: Step) -> End | Wait:
        child_id = step.stored.child_id
        (child,) = self._store.workflows([child_id]) if child_id else (None,)
        if child and child.parent != step.task_id:
            child = None
        if step.stored.child_round == str(step.round):
            if child is None:
                raise InvalidWorkflow(phrase("nested.gone", "{} does not exist any more", child_id))
            return self._follow(step, child)
        if step.cancel_requested:
            return End(Status.CANCELLED)
        return self._again(step, child) if child else self._start(step)

    def _follow(self, step: Step, child: StoredWorkflow) -> End | Wait:
        tasks, child_id = self._store.members(child.only_steps()), child.workflow_id
        status = workflow_status(tasks)
        if not status.final:
            if step.cancel_requested:
                cancels = [entry["by"] for entry in self._store.history(step.task_id) if entry["verb"] == "cancel"]
                self._store.cancel_workflow(child_id, cancels[-1] if cancels else self._by)
            return _waiting(child_id)
        if status is Status.CANCELLED:
            return End(status)
        if failed_only_for_machines(tasks):
            return End(status, missed_machines_error(child.warnings_json))
        if status is Status.FAILED:
            failed = listed([task.name for task in tasks if task.fails_run])
            show = RunRef("workflow", child_id).show_command
            return End(status, phrase("nested.failed", "failed in its child run: {}. See `{}`", failed, show))
        # If the step runs again after this, it needs a new child run.
        fields = {StoredTask.child_succeeded.name: child_id}
        results = read_child_values(self._store, child, tasks)
        if results is None:
            return End(status, drop_value(self._store, step), fields=fields)
        if not results.trusted:
            fields[StoredTask.trusted.name] = ""
        return End(status, returned=compact_json(results.values), fields=fields, gaps=results.gaps)

    def _again(self, step: Step, child: StoredWorkflow) -> Wait:
        """After a retry of the step, go on with its child run, unless that had other values or was undone."""
        tasks = self._store.members(child.only_steps())
        status = workflow_status(tasks)
        if step.stored.child_succeeded == child.workflow_id or child.job_request != _digest(step):
            return self._start(step) if status.final else _waiting(child.workflow_id)
        if status not in (Status.FAILED, Status.CANCELLED):
            # Another task-manager has retried it, or the step had failed for a reason of its own.
            return Wait(fields={StoredTask.child_round.name: str(step.round)}, again=True)
        # A child run can't get another machine.
        if failed_only_for_machines(tasks) or is_undone(self._store, child):
            return self._start(step)
        # Nobody has named the child run, so no admin vouches for an old revision of its job.
        try:
            with acting_as(admin=False):
                by = self._by if step.stored.retried_by is None else step.stored.retried_by
                retry_failed(self._store, child, by, step.round)
        except NeedsAdmin:
            english = (
                "its child run {} can't continue: a job with secrets was changed or removed since; start a new run"
            )
            raise InvalidWorkflow(phrase("nested.outdated", english, child.workflow_id)) from None
        return _waiting(child.workflow_id)

    def _start(self, step: Step) -> Wait:
        parent = self._workflow(step.workflow_id)
        # The step of a machine that was added later has a starter of its own.
        starter = (step.stored if parent.added_machines else parent).job_started_by or parent.created_by
        start = Start(step.plan.job, step.values, starter, digest=_digest(step))
        try:
            answer = self._starter.start_caused(start, self._cause(step, parent))
        except QueueFull as quota:
            return Wait(phrase("nested.quota", "its child run can't start yet: {}", str(quota)))
        failpoint("child-run-created")
        if answer is Answer.FULL:
            return Wait(phrase("nested.full", "its child run can't start yet, because too many tasks wait"))
        return Wait(again=True)

    def _cause(self, step: Step, parent: StoredWorkflow) -> Cause:
        """`today` is that of the outermost run, so that a backfill reaches the child runs."""
        jobs = [*json.loads(parent.lineage_json or "{}").get("jobs", ()), parent.job_id]
        steps = [step.stored, *steps_around(self._store, parent.parent)]
        root_id = steps[-1].workflow_id
        root = self._workflow(root_id) if steps[1:] else parent
        fields = [StoredWorkflow.parent.name, step.task_id, StoredWorkflow.parent_round.name, str(step.round)]
        if machine := machine_of(steps):
            fields += [StoredWorkflow.machine.name, machine.agent_id]
        if pins := pins_of(self._store, steps):
            fields += [StoredWorkflow.pinned.name, "1"]
        if pins and not (machine or root.has_decisions):
            fields += [StoredWorkflow.may_be_copied.name, "1"]
            # As at the start gate, an operator's workflow can't keep an old revision with secrets waiting.
            if not (parent.trusted and all(self._workflow(outer.workflow_id).trusted for outer in steps[1:])):
                pins = replace(pins, guards_secrets=True)
        untrusted = () if self._has_trusted_values(step, parent) else list(step.values)
        cause = Cause(
            tuple(fields),
            jobs,
            to_seconds(root.first_created_at or root.created_at),
            root.timezone,
            untrusted=untrusted,
            depth=len(steps),
            machine=machine,
            project=step.stored.project,
            pins=pins,
        )
        if (root.job_started_by or root.tracked) and (scheduled := scheduled_time(self._store, root_id)):
            schedule_id, turn, zone = scheduled
            return replace(cause, time=turn.time, timezone=zone, scheduled=(schedule_id, turn))
        return cause

    def _has_trusted_values(self, step: Step, parent: StoredWorkflow) -> bool:
        """As in jobs/inputs.py, whoever writes the workflow chooses what a step gets, even from trusted steps."""
        whole = step.stored.item_of
        plan = StepPlan.parse(self._task(whole, StoredTask.plan_json).plan_json) if whole else step.plan
        references = (plan.for_each, *map(reference_in, plan.params.values()))
        if not any(isinstance(reference, Reference) and reference.task for reference in references):
            # A step that passes on an untrusted parameter has lost its trust when its run was created.
            return step.stored.trusted or parent.trusted or not parent.untrusted_params
        needs = read_tasks(self._store, step.task.spec.needs, StoredTask.trusted, strict=False)
        return parent.trusted and all(need.trusted for need in needs)

    def _workflow(self, workflow_id: str) -> StoredWorkflow:
        return read_workflows(self._store, [workflow_id], *_OF_PARENT, strict=False)[0]

    def _task(self, task_id: str, field: Field[str]) -> StoredTask:
        return read_tasks(self._store, [task_id], field, strict=False)[0]


def _waiting(child_id: str) -> Wait:
    return Wait(phrase("nested.waits", "waits for its child run {}", child_id))


def _digest(step: Step) -> str:
    return hashlib.blake2b(json.dumps(step.values, sort_keys=True).encode(), digest_size=10).hexdigest()
