"""The guards of stage 5 in the one admission (common.features.admission.admit).

All work passes the admission before it is stored or runs again; `work.way` says how it has arrived. The *start gate* is
the later check, when an agent asks whether an attempt may start. *Trusted* means that an admin is behind it.
"""

from functools import cache

from common.domain.errors import InvalidWorkflow, NeedsAdmin
from common.domain.task import Submission, TaskSpec
from common.domain.tracing import caller
from common.features.admission.variable_mistakes import needs_scheduled_time
from common.features.admission.work import Way, Work
from common.features.basic_store import BasicStore
from common.features.notifications.receivers import secrets_of_receivers
from common.features.stage5.flows.budget import check_budget
from common.features.stage5.jobs.job_run import JobRun, MayBeRun
from common.features.stage5.jobs.origin import Origin
from common.features.upgrades.versions import STEPS
from common.features.workflows import stage5
from common.features.workflows.step_spec import WorkflowTaskSpec
from common.features.workflows.store import StoredWorkflow
from common.features.workflows.workflow import Workflow
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.access.secrets.checks import check_receivers, check_secrets, why_outdated
from stage5_ops.access.secrets.store import SecretStore
from stage5_ops.automation.borders import Borders
from stage5_ops.automation.descendants.token_store import AttemptTokens, approval_refusal
from stage5_ops.automation.jobs.agent_values import check_agents
from stage5_ops.automation.jobs.changes import JobChange
from stage5_ops.automation.jobs.child_retry import why_not_alone
from stage5_ops.automation.jobs.chosen_hosts import ChosenHosts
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
        # Somebody may push a task of stage 5 to the agent of stage 1, whose store lacks the methods of these checks.
        self._store = store.extended(TaskStore)

    def check(self, work: Work) -> None:
        # First, because the other checks read the jobs that the work names.
        Borders(self._store).check(work)
        self._check_retry_of_child(work)
        # Foreign secrets are refused first, because the next answer depends on whether a secret exists.
        # `read_for` raises for them; its result is not needed.
        SecretStore(self._store).read_for(work.project, _secrets_of_definition(work), work.refusal)
        self._check_needs_admin(work)
        _check_submits(self._store, work)
        check_agents(self._store, work)
        self._check_machines(work)
        self._require_steps_feature(work)
        _check_scheduled_time(work)
        # These tasks are unrelated, and a refusal by one of the checks below would stop all of them.
        if work.way is Way.RETRY_MANY:
            return
        self._check_budget(work)
        if work.bundles:
            check_bundles(self._store, work)
        # Nobody waits for the answer at a schedule's time. Its run fails at the start gate, and so sends notifications.
        if work.way not in (Way.TIME, Way.DRAFT):
            tasks_with_jobs = [(task, _job_of(task, work)) for task in work.tasks]
            check_secrets(self._store, tasks_with_jobs, work.refusal, work.project)
            self._check_hosts(work)
        # A receiver that was removed later must not keep the work from running, nor a task from passing it on.
        if work.way in (Way.SUBMIT, Way.DEFINE) and not work.is_by_task:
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
        is_protected = cache(lambda job_id: bool(protection.why(job_id, None)))
        return decide_inputs(workflow, is_protected)

    def _check_retry_of_child(self, work: Work) -> None:
        """Refuse to retry a task that can be retried only together with the run around it."""
        if work.way is not Way.RETRY or not work.tasks:
            return
        # The tasks of such a retry belong to one run.
        first = work.tasks[0]
        if not isinstance(first, Submission):
            return
        if why := why_not_alone(self._store, first.task_id or ""):
            raise work.refusal(why)

    def _check_hosts(self, work: Work) -> None:
        hosts = ChosenHosts(self._store)
        for task in work.tasks:
            if why := hosts.why_refused(task, task.job_run if isinstance(task, MayBeRun) else None):
                raise work.refusal(why)

    def _check_needs_admin(self, work: Work) -> None:
        if caller.get().trusted:
            return
        if why := self._why_only_admins(work):
            raise NeedsAdmin(why)

    def _require_steps_feature(self, work: Work) -> None:
        """Require the feature STEPS if a step names a job that is a workflow.

        Runs are checked too, because a job can become a workflow after another one has named it.
        """
        named_jobs = {task.job for task in work.tasks if isinstance(task, WorkflowTaskSpec) and task.job}
        if not named_jobs:
            return
        jobs = JobStore(self._store).summaries(list(named_jobs))
        if any(job.summary.get("kind") == "workflow" for job in jobs):
            self._store.require([STEPS], work.refusal)

    def _check_machines(self, work: Work) -> None:
        """Check the jobs that steps with `onEach` run.

        A definition is checked when somebody saves it, and again for each run, because its jobs can change.
        """
        run = _enclosing_workflow(work)
        if run is not None and run.trust:
            trusted = run.trust.trusted
        else:
            trusted = caller.get().trusted
        if trusted and isinstance(work, JobChange):
            # An admin's `dts apply` stores several jobs, so those that this one names may be about to change.
            return
        for job_id in _jobs_on_each(work):
            if why := why_not_on_each(self._store, job_id, trusted=trusted):
                raise work.refusal(why)

    def _check_budget(self, work: Work) -> None:
        """Only a run is counted. The size of a definition depends on values and jobs that can change until it runs."""
        run = _enclosing_workflow(work)
        if run is None or isinstance(work, JobChange):
            return
        size = RunSize(stored_jobs(self._store)).of_workflow(run, {})
        check_budget(size, self._store.run_budget)

    def _why_only_admins(self, work: Work) -> str:
        """Return why this work needs an admin, or '' if an operator may have it run."""
        if isinstance(work, JobChange):
            return work.protection.why(work.job, work.new)
        if work.way is Way.DEFINE and work.job:
            secret = Protection(self._store).receiver(work.job, work.notify)
            if secret:
                english = "notify: only an admin may store a schedule that sends to the secret {}"
                return phrase("secret.schedule", english, secret)
        if work.way is Way.RETRY:
            for task in _submissions(work):
                if why := why_outdated(self._store, task.task_id or "", task, _run_of(task)):
                    return why
        return ""


def _submissions(work: Work) -> list[Submission]:
    return [task for task in work.tasks if isinstance(task, Submission)]


def _enclosing_workflow(work: Work) -> Workflow | None:
    """Return the first thing around the work's tasks, if that is a workflow."""
    if work.around and isinstance(work.around[0], Workflow):
        return work.around[0]
    return None


def _jobs_on_each(work: Work) -> list[str]:
    """Return the jobs that steps with `onEach` name, sorted."""
    jobs: set[str | None] = set()
    for step in work.tasks:
        if not (isinstance(step, WorkflowTaskSpec) and step.on_each):
            continue
        if step.job_on_each:
            jobs.add(step.job_on_each.job_id)
        else:
            jobs.add(step.job)
    return sorted(job for job in jobs if job)


def _secrets_of_definition(work: Work) -> list[str]:
    """Return the names of all secrets that a job or schedule uses, if the work stores one; otherwise none."""
    if work.way not in (Way.DEFINE, Way.DRAFT):
        return []
    names = [name for task in work.tasks for name in task.secret_names]
    if isinstance(work, JobChange) and work.new and work.new.hook:
        names.append(work.new.hook.secret)
    for notify in work.notify:
        names += secrets_of_receivers(notify)
    return names


def _job_of(task: TaskSpec, work: Work) -> str:
    """Return the id of the job for which a task runs: its own, or else that of its workflow or of the work."""
    run = _run_of(task)
    if not run and work.around:
        run = _run_of(work.around[0])
    return run.job_id if run else work.job


def _run_of(part: object) -> JobRun | None:
    """Return the run that a task or workflow is, or that it descends from."""
    if not isinstance(part, MayBeRun):
        return None
    if part.job_run:
        return part.job_run
    origin = part.trust.origin if part.trust else ""
    return Origin.of(origin).job


def _check_scheduled_time(work: Work) -> None:
    """Refuse the run of a job whose command needs TASK_SCHEDULED_AT, if no schedule has started it."""
    if work.way is not Way.RUN:
        return
    english = (
        "the job {0} reads TASK_SCHEDULED_AT, which is empty in a run that no schedule starts. "
        "Give the job `params: {{day: {{type: date, default: today}}}}`, and read PARAM_DAY instead. "
        "If it has a schedule, `dts schedule run` can also start it"
    )
    for task in work.tasks:
        if (run := _run_of(task)) and needs_scheduled_time(task):
            raise work.refusal(phrase("job.scheduled-at", english, run.job_id))


def _check_submits(store: TaskStore, work: Work) -> None:
    """Refuse a task that needs an approval and also has `submits`, with which it could submit further tasks.

    This refuses it as early as possible. The start gate finds the remaining cases.
    """
    if work.way in (Way.TIME, Way.RETRY_MANY):
        return
    if work.way is Way.RETRY:
        _check_retry_in_family(store, work)
        return
    jobs = stored_jobs(store)
    for task in work.tasks:
        if _needs_approval(task, work) and _can_submit(task, work, jobs):
            raise work.refusal(approval_refusal(work.job or _job_of(task, work)))


def _check_retry_in_family(store: TaskStore, work: Work) -> None:
    """Check the retry of tasks that submit other tasks, or that descend from the run of a job."""
    for task in _submissions(work):
        in_family = task.submits or (task.trust and task.trust.origin)
        if not in_family:
            continue
        if why := AttemptTokens(store).why_no_retry(task.task_id or ""):
            raise work.refusal(why)


def _needs_approval(task: TaskSpec, work: Work) -> bool:
    """Return whether the job that is being stored, the task itself, or its run has an approval."""
    if isinstance(work, JobChange) and work.new and work.new.approval:
        return True
    # `vars`, because TaskSpec has no such field; only some of its subclasses do.
    if vars(task).get("approval"):
        return True
    run = _run_of(task)
    return bool(run and run.approval)


def _can_submit(task: TaskSpec, work: Work, jobs: Lookup) -> bool:
    """Return whether the task has `submits`, or is a step whose job has it."""
    if task.submits:
        return True
    # Only for a run, because `dts apply` may be about to change the job that a definition names.
    if work.way is not Way.RUN:
        return False
    # `vars`, because only the steps of workflows have the field `job`.
    job_id = vars(task).get("job")
    return bool(job_id and _has_submits(jobs, job_id))


def _has_submits(jobs: Lookup, job_id: str) -> bool:
    """Return whether a task of this job has `submits`, or one of a job that it names at any depth."""

    def tasks_of(name: str) -> list[TaskSpec]:
        revision = jobs(name)
        if not revision:
            return []
        return list(revision.job.tasks.values())

    def jobs_named_by(name: str) -> list[str]:
        return [job for task in tasks_of(name) if (job := vars(task).get("job"))]

    reachable = (job_id, *paths_from(job_id, jobs_named_by))
    return any(task.submits for name in reachable for task in tasks_of(name))
