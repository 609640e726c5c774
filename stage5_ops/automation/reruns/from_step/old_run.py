"""OldRun: the ended run whose results a rerun takes."""

from dataclasses import dataclass
from functools import cached_property

from common.domain.errors import InvalidWorkflow
from common.domain.task_limits import CALL
from common.features.stage5.flows.steps import ReusedRun
from common.features.workflows.steps import step_name
from common.features.workflows.store import StoredWorkflow
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from common.text.phrases import phrase
from stage5_ops.automation.jobs.flows.newest_revisions import changed_steps
from stage5_ops.automation.jobs.flows.result_store import read_result, result_is_gone
from stage5_ops.automation.jobs.flows.reuse import artifact_parts, has_result, was_needless
from stage5_ops.automation.jobs.references.checks import stored_jobs
from stage5_ops.automation.jobs.resolver import scheduled_time
from stage5_ops.base.store.tasks import StoredTask
from stage5_ops.history.archive.objects import DamagedObject, MissingObject
from stage5_ops.history.artifacts.manager.store import ArtifactStore


@dataclass(slots=True)
class OldStep:
    """How the tasks of a step have ended. Each field says whether it applies to at least one of them."""

    undone: bool = False
    """It failed, was cancelled, or was skipped because of that."""
    waived: bool = False
    untrusted: bool = False
    has_value: bool = False
    has_result: bool = False
    failure_allowed: bool = False
    is_function: bool = False
    names_changed_job: bool = False


def name_of_run(run: StoredWorkflow) -> str:
    """Return a name like release#42, or else the id."""
    return f"{run.job_id}#{run.job_number}" if run.job_number else run.workflow_id


class OldRun:
    """Raises InvalidWorkflow if the run or a result can't be reused, and Unavailable."""

    def __init__(self, store: TaskStore, stored: StoredWorkflow) -> None:
        self._store = store
        self._lookup = stored_jobs(store)
        self.stored = stored
        self.name = name_of_run(stored)
        if not stored.job:
            english = "{0} is not the run of a job, so it can only run again as a whole: `dts retry --all {0}`"
            raise InvalidWorkflow(phrase("rerun.no-job", english, self.name))
        if stored.parent:
            english = "{} is a child run; start from its step in the outer run, {}"
            raise InvalidWorkflow(phrase("rerun.child", english, self.name, stored.parent))
        self._origin = stored.job.rerun_of
        self.params = stored.job.params
        self.first_created_at = stored.first_created_at or stored.created_at
        self.steps = stored.workflow.tasks
        self.scheduled = scheduled_time(store, stored.workflow_id)
        self.tasks = store.members(stored.only_steps())
        if not all(task.status.final for task in self.tasks):
            raise InvalidWorkflow(phrase("rerun.unfinished", "{} has not ended; wait for it, or cancel it", self.name))
        end = max((task.finished_at for task in self.tasks), default="")
        self._read: dict[tuple[str, bool], OldStep] = {}
        self.ref = ReusedRun(workflowId=stored.workflow_id, name=self.name, createdAt=stored.created_at, finishedAt=end)

    def read_step(self, step: str, *, allows_failure: bool) -> OldStep:
        """Return how a step has ended. Several plans for this run read it only once."""
        key = (step, allows_failure)
        if key not in self._read:
            self._read[key] = self._read_tasks_of(step, allows_failure=allows_failure)
        return self._read[key]

    def _read_tasks_of(self, step: str, *, allows_failure: bool) -> OldStep:
        """Read one task at a time, because each can have a value of megabytes."""
        found = OldStep()
        for name in self.stored.only_steps().names:
            if step_name(name) != step:
                continue
            task = read_result(self._store, self.ref, name)
            found.names_changed_job |= bool(changed_steps(self._lookup, self.stored, {step: task}))
            if has_result(task, allows_failure=allows_failure):
                if not self._is_complete(task):
                    raise result_is_gone(self.ref, name)
                found.has_result = True
                found.has_value |= bool(task.returned_json)
                found.failure_allowed |= not has_result(task, allows_failure=False)
                found.untrusted |= not task.trusted
                found.is_function |= task.type == CALL
            elif task.is_waived:
                found.waived = True
            elif not was_needless(task):
                self._check_not_reused(step)
                found.undone = True
        return found

    def undone_by(self, step: str) -> list[str]:
        """Return the steps that name this one in `undoes` and have run since its last attempt."""
        names = [step_name(task.name) for task in self.tasks if step in task.undoes and task.started_at]
        names += [step_name(task.name) for task in self.tasks if self._is_earlier_clean_up(task.name, step)]
        # A retry of an older release has reset the rollback, and has warned of the reused steps that it had undone.
        warnings = map(json_object, self.stored.warnings_json.splitlines())
        names += [str(warning["step"]) for warning in warnings if step in warning.get("undone", ())]
        return list(dict.fromkeys(names))

    def has_run(self, step: str) -> bool:
        """Return whether this step has begun, in this run or in the one from which it was copied."""
        tasks = [task for task in self.tasks if step_name(task.name) == step]
        return any(self._has_run_earlier(task.name) if self._is_copy(step) else task.started_at for task in tasks)

    def _is_earlier_clean_up(self, task_name: str, set_up: str) -> bool:
        """Return whether this task stands for a clean-up of an earlier run. Such a task has no `undoes` of its own."""
        name = step_name(task_name)
        step = self.steps[name]
        is_clean_up = step.when == "always" and set_up in (step.undoes or ())
        return is_clean_up and self._is_copy(name) and self._has_run_earlier(task_name)

    def _is_copy(self, step: str) -> bool:
        return bool(self._origin and step in (*self._origin["reused"], *self._origin["waived"]))

    def _has_run_earlier(self, task_name: str) -> bool:
        task = read_result(self._store, self.ref, task_name)
        return task.is_waived or not was_needless(task)

    def _check_not_reused(self, step: str) -> None:
        """Waiving a step whose copy was not made would drop a result that exists."""
        if self._origin and step in self._origin["reused"]:
            english = "{} ended before it had reused {}; start from a step of {} instead"
            raise InvalidWorkflow(phrase("rerun.not-copied", english, self.name, step, self._origin["name"]))

    def _is_complete(self, task: StoredTask) -> bool:
        """Check the ends of the output and the artifacts. If another part is missing, the step fails later."""
        try:
            self._store.read_log(task.task_id, task.attempt, -4, 4)
            files = self._artifacts.task(task.task_id)
            if files is None or task.attempt not in files.uploads or files.uploads[task.attempt].state == "uploading":
                return True
            parts = list(artifact_parts(files))
            for part in (parts[0], parts[-1]):
                self._artifacts.objects.size(files.object_name(task.attempt, part))
        except MissingObject, DamagedObject:
            return False
        return files.uploads[task.attempt].state == "complete"

    @cached_property
    def _artifacts(self) -> ArtifactStore:
        return ArtifactStore(self._store)
