"""Steps that run a job, and meet work that the gate does not let them do.

The script that would let such a step start refuses it. A step that counts as done keeps that answer in `doneBy`, and
opens like a server step. So it still asks for its approval, which also guards the steps after it.
"""

import json
from contextlib import suppress
from dataclasses import replace

from common.domain.errors import AlreadyDone, InvalidWorkflow
from common.domain.status import Status
from common.features.stage5.flows.phases import OPEN
from common.features.stage5.jobs.once import Obstacle, again_command, obstacle_of, with_advice
from common.store.tasks import TaskStore
from common.text.formatting import compact_json
from common.text.phrases import phrase
from stage5_ops.automation.jobs.flows.result_store import read_whole_task, result_fields, value_fields
from stage5_ops.automation.jobs.flows.reuse import ResultCopier
from stage5_ops.automation.jobs.flows.run_values import read_child_values
from stage5_ops.automation.jobs.flows.steps import End, Resolved, Step, Wait
from stage5_ops.automation.jobs.flows.usage import user_of_files, user_of_value
from stage5_ops.base.runs import RunRef
from stage5_ops.base.store.tasks import StoredTask
from stage5_ops.history.archive.objects import DamagedObject, MissingObject

_UNTRUSTED = {StoredTask.trusted.name: ""}


class DoneWork:
    """The kind of server step (steps.Kind) for a step with `doneBy`."""

    def __init__(self, store: TaskStore, by: str) -> None:
        self._store = store
        self._copier = ResultCopier(store, by)

    def after_refusal(self, step: Step, refusal: AlreadyDone) -> Resolved | End | Wait:
        """Return what becomes of a step that a script has refused. It reads no store."""
        obstacle = obstacle_of(refusal)
        if obstacle.state == "running":
            why = phrase("once.step-waits", "waits for {}, which is doing the same work", obstacle.run_name)
            return Wait(why, interrupted=True)
        if obstacle.state == "partial":
            return End(Status.FAILED, with_advice(str(refusal)))
        command = again_command(obstacle.job_id, obstacle.options)
        if obstacle.state == "forgotten":
            english = "{}. If it is not done, run it with `{}`. Then retry this run"
            return End(Status.FAILED, phrase("once.step-forgotten", english, str(refusal), command))
        if obstacle.state == "unknown":
            english = (
                "{0}. If it is not done, run it with `{2}`; "
                "otherwise close it with `dts job close {1} --day DATE`. Then retry this run"
            )
            return End(Status.FAILED, phrase("once.step-unknown", english, str(refusal), obstacle.job_id, command))
        fields = {StoredTask.done_by_json.name: compact_json(obstacle._asdict())}
        return Wait(fields=fields, again=True) if step.stored.phase == OPEN else Resolved(fields)

    def advance(self, step: Step) -> End | Wait:
        if step.cancel_requested:
            return End(Status.CANCELLED)
        obstacle = Obstacle(**json.loads(step.stored.done_by_json))
        outcome = self._as_done(step, obstacle)
        if isinstance(outcome, Wait):
            return outcome
        advice = phrase("once.insist", "{}. To do it again, use `{}`", outcome.error, _again_command(step))
        return replace(outcome, error=advice) if outcome.status is Status.SUCCESS else outcome

    def _as_done(self, step: Step, obstacle: Obstacle) -> End | Wait:
        if obstacle.state == "closed":
            return self._without_result(step, phrase("once.step-closed", "somebody has closed this work"))
        note = phrase("once.step-done", "already done by {}", obstacle.run_name)
        run = RunRef.parse(obstacle.run)
        found = self._of_task(step, obstacle, note) if run.kind == "task" else self._of_workflow(step, obstacle, note)
        return found or self._without_result(step, note)

    def _of_task(self, step: Step, obstacle: Obstacle, note: str) -> End | Wait | None:
        """Return None if dts no longer has that task's result."""
        task = self._store.get(RunRef.parse(obstacle.run).id)
        # Its id may belong to a later task.
        if not (task and task.job and obstacle.run_name in (f"{task.job.job_id}#{task.job.number}", task.task_id)):
            return None
        old = read_whole_task(self._store, task.task_id, task.created_at)
        if not old or old.status != Status.SUCCESS or step.plan.job:
            return None
        fields = value_fields(old) | ({} if old.trusted else _UNTRUSTED)
        with suppress(MissingObject, DamagedObject):
            if unfinished := self._copier.copy(step, old):
                return unfinished
            fields |= result_fields(old, step.stored.attempt)
            # The earlier run has reported them.
            fields.pop(StoredTask.warnings_json.name, None)
            return End(Status.SUCCESS, note, fields=fields)
        self._check_files_unused(step, note)
        return End(Status.SUCCESS, note, fields=fields)

    def _of_workflow(self, step: Step, obstacle: Obstacle, note: str) -> End | None:
        """Return None if dts no longer has that workflow's values."""
        (run,) = self._store.workflows([RunRef.parse(obstacle.run).id])
        if not (run and run.job and obstacle.run_name in (f"{run.job.job_id}#{run.job.number}", run.workflow_id)):
            return None
        # Some of its tasks may have been deleted.
        with suppress(InvalidWorkflow):
            if step.plan.job and (results := read_child_values(self._store, run, self._store.members(run))):
                fields = {} if results.trusted else _UNTRUSTED
                return End(Status.SUCCESS, note, compact_json(results.values), fields, gaps=results.gaps)
        return None

    def _without_result(self, step: Step, note: str) -> End:
        """Raises InvalidWorkflow if a later step needs the result."""
        if user := user_of_value(self._store, step):
            english = "{0}, but {1} uses its value, which dts does not have. To do the work again: `{2}`"
            raise InvalidWorkflow(phrase("once.step-no-value", english, note, user, _again_command(step)))
        self._check_files_unused(step, note)
        # A child run without a value would count as one that has returned too much.
        return End(Status.SUCCESS, note, "{}" if step.plan.job else "")

    def _check_files_unused(self, step: Step, note: str) -> None:
        if not step.plan.job and (user := user_of_files(self._store, step)):
            english = "{0}, but {1} reads its output or artifacts, which dts does not have. To do the work again: `{2}`"
            raise InvalidWorkflow(phrase("once.step-no-files", english, note, user, _again_command(step)))


def _again_command(step: Step) -> str:
    obstacle = Obstacle(**json.loads(step.stored.done_by_json))
    return again_command(obstacle.job_id, obstacle.options)
