"""The guards of stage 5 in the one admission (common.features.admission.admit). Internal."""

from functools import cache

from common.domain.errors import InvalidWorkflow, NeedsAdmin
from common.domain.task import Submission, TaskSpec
from common.domain.tracing import caller
from common.features.admission.work import Way, Work
from common.features.basic_store import BasicStore
from common.features.notifications.receivers import secrets_of_receivers
from common.features.stage5.flows.budget import check_budget
from common.features.stage5.jobs.job_run import JobRun, MayBeRun
from common.features.stage5.jobs.origin import Origin
from common.features.upgrades.versions import STEPS
from common.features.workflows import stage5
from common.features.workflows.store import StoredWorkflow
from common.features.workflows.workflow import Workflow, WorkflowTaskSpec
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.access.secrets.checks import check_receivers, check_secrets, why_outdated
from stage5_ops.access.secrets.store import SecretStore
from stage5_ops.automation.borders import Borders
from stage5_ops.automation.descendants.token_store import AttemptTokens, approval_refusal
from stage5_ops.automation.jobs.agent_values import check_agents
from stage5_ops.automation.jobs.changes import JobChange
from stage5_ops.automation.jobs.child_retry import why_not_alone
from stage5_ops.automation.jobs.graph import paths_from
from stage5_ops.automation.jobs.inputs import decide_inputs
from stage5_ops.automation.jobs.machines import why_not_on_each
from stage5_ops.automation.jobs.protection import Protection
from stage5_ops.automation.jobs.references.checks import stored_jobs
from stage5_ops.automation.jobs.references.runs import Lookup
from stage5_ops.automation.jobs.run_size import RunSize
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.history.bundles.admission import check_bundles


class Admission(stage5.Admission):
    """Secrets are checked again when they are used: at the start gate, and when a notification is sent."""

    def __init__(self, store: BasicStore) -> None:
        # Somebody may push a task of stage 5 to the agent of stage 1.
        self._store = store.extended(TaskStore)

    def check(self, work: Work) -> None:
        # First, because the other checks read the jobs that the work names.
        Borders(self._store).check(work)
        # The tasks of such a retry belong to one run.
        first = work.tasks[0] if work.way is Way.RETRY and work.tasks else None
        if isinstance(first, Submission) and (why := why_not_alone(self._store, first.task_id or "")):
            raise work.refusal(why)
        # Foreign secrets are refused first, because the next answer depends on whether a secret exists.
        SecretStore(self._store).read_for(work.project, _secrets_of_definition(work), work.refusal)
        if not caller.get().trusted and (why := self._why_only_admins(work)):
            raise NeedsAdmin(why)
        _check_submits(self._store, work)
        check_agents(self._store, work)
        self._check_machines(work)
        named = {task.job for task in work.tasks if isinstance(task, WorkflowTaskSpec) and task.job}
        if named and any(job.summary.get("kind") == "workflow" for job in JobStore(self._store).summaries([*named])):
            # Also for a run, because a job can become a workflow after another one has named it.
            self._store.require([STEPS], work.refusal)
        if work.way is Way.RETRY_MANY:
            return
        self._check_budget(work)
        if work.bundles:
            check_bundles(self._store, work)
        # Nobody waits for the answer at a schedule's time. Its run fails at the start gate, and so sends notifications.
        if work.way not in (Way.TIME, Way.DRAFT):
            check_secrets(self._store, [(task, _job_of(task, work)) for task in work.tasks], work.refusal, work.project)
        # A receiver that was removed later must not keep the work from running, nor a task from passing it on.
        if work.way in (Way.SUBMIT, Way.DEFINE) and not _is_by_task(work):
            check_receivers(self._store, work.notify, work.job, work.refusal, work.project)

    def check_copy(self, stored: StoredWorkflow) -> None:
        Borders(self._store).check_copy(stored)
        if run := Origin.of(stored.origin_json).job:
            english = "a run of the job {0} has submitted it, so it can't be copied. Start a new run: `dts run {0}`"
            raise InvalidWorkflow(phrase("job.copy-descendant", english, run.job_id))

    def decide_inputs(self, workflow: Workflow) -> Workflow:
        if not any(task.job_run or task.job for task in workflow.tasks.values()):
            return workflow
        protection = Protection(self._store)
        return decide_inputs(workflow, cache(lambda job_id: bool(protection.why(job_id, None))))

    def _check_machines(self, work: Work) -> None:
        """A definition is checked for its writer, and again for each run, because its jobs can change."""
        steps = [task for task in work.tasks if isinstance(task, WorkflowTaskSpec) and task.on_each]
        named = {step.job_on_each.job_id if step.job_on_each else step.job for step in steps}
        run = work.around[0] if work.around else None
        trusted = run.trust.trusted if isinstance(run, Workflow) and run.trust else caller.get().trusted
        for job_id in sorted(filter(None, named)):
            # An admin's `dts apply` may be about to store the jobs in between.
            if not (trusted and isinstance(work, JobChange)) and (
                why := why_not_on_each(self._store, job_id, trusted=trusted)
            ):
                raise work.refusal(why)

    def _check_budget(self, work: Work) -> None:
        """Only a run is counted. The size of a definition depends on values and jobs that can change until it runs."""
        if work.around and isinstance(run := work.around[0], Workflow) and not isinstance(work, JobChange):
            check_budget(RunSize(stored_jobs(self._store)).of_workflow(run, {}), self._store.run_budget)

    def _why_only_admins(self, work: Work) -> str:
        if isinstance(work, JobChange):
            return work.protection.why(work.job, work.new)
        if work.way is Way.DEFINE and work.job and (secret := Protection(self._store).receiver(work.job, work.notify)):
            english = "notify: only an admin may store a schedule that sends to the secret {}"
            return phrase("secret.schedule", english, secret)
        for task in work.tasks if work.way is Way.RETRY else ():
            if isinstance(task, Submission) and (
                why := why_outdated(self._store, task.task_id or "", task, _run_of(task))
            ):
                return why
        return ""


def _secrets_of_definition(work: Work) -> list[str]:
    if work.way not in (Way.DEFINE, Way.DRAFT):
        return []
    hook = work.new.hook if isinstance(work, JobChange) and work.new else None
    names = [name for task in work.tasks for name in task.secret_names] + ([hook.secret] if hook else [])
    return names + [name for notify in work.notify for name in secrets_of_receivers(notify)]


def _job_of(task: TaskSpec, work: Work) -> str:
    run = _run_of(task) or next(map(_run_of, work.around), None)
    return run.job_id if run else work.job


def _run_of(part: object) -> JobRun | None:
    """Return the run that a task or workflow is, or that it descends from."""
    if not isinstance(part, MayBeRun):
        return None
    return part.job_run or Origin.of(part.trust.origin if part.trust else "").job


def _is_by_task(work: Work) -> bool:
    parts = work.around or work.tasks
    return all(isinstance(part, MayBeRun) and part.is_by_task for part in parts) and bool(parts)


def _check_submits(store: TaskStore, work: Work) -> None:
    """Refuse `submits` under an approval as early as possible. The start gate finds the remaining cases."""
    whole = isinstance(work, JobChange) and work.new and work.new.approval
    jobs = stored_jobs(store)
    for task in work.tasks if work.way not in (Way.TIME, Way.RETRY_MANY) else ():
        approval = whole or vars(task).get("approval") or ((run := _run_of(task)) and run.approval)
        # Only for a run, because `dts apply` may be about to change the job that a definition names.
        inner = vars(task).get("job") if work.way is Way.RUN else None
        if approval and work.way is not Way.RETRY and (task.submits or (inner and _has_submits(jobs, inner))):
            raise work.refusal(approval_refusal(work.job or _job_of(task, work)))
        if work.way is Way.RETRY and isinstance(task, Submission):
            in_family = task.submits or (task.trust and task.trust.origin)
            if in_family and (why := AttemptTokens(store).why_no_retry(task.task_id or "")):
                raise work.refusal(why)


def _has_submits(jobs: Lookup, job_id: str) -> bool:
    """Return whether a task of this job has `submits`, or one of a job that it names at any depth."""

    def tasks(name: str) -> list[TaskSpec]:
        return list(revision.job.tasks.values()) if (revision := jobs(name)) else []

    named = paths_from(job_id, lambda name: [job for task in tasks(name) if (job := vars(task).get("job"))])
    return any(task.submits for name in (job_id, *named) for task in tasks(name))
