"""The one admission: all work passes `admit` before it is stored, whichever way it came. Internal.

What must be atomic is checked by the scripts that store the work: the limit of waiting tasks, and approvals.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import TypeVar

from common.domain.errors import InvalidSchedule, InvalidTask, InvalidWorkflow, Rejected
from common.domain.status import Answer, Status
from common.domain.task import Submission, Task, TaskSpec
from common.features.admission.checks import mistakes_of, refuse_certain
from common.features.admission.mistake import Mistake
from common.features.admission.work import Way, Work
from common.features.schedules.runs import PendingRun, build_run
from common.features.schedules.schedule import Schedule
from common.features.schedules.store import DueSchedule
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.features.stage5.teams.scope import callers_project, in_scope, scope
from common.features.stage5.teams.store import read_project_of, read_projects
from common.features.upgrades.versions import JOBS, STAGE_5_FEATURES, features_used
from common.features.workflows.workflow import Workflow
from common.service import stage5
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from dts_client.status import Submitted

Admitted = TypeVar("Admitted", bound=Sequence[Submission] | Submission | Workflow | Work)


def admit(store: TaskStore, given: Admitted, way: Way = Way.SUBMIT) -> Admitted:
    """Return the work as it must be stored. Raises Rejected if it may not run, and Unavailable."""
    work = given if isinstance(given, Work) else _work_of(given, way)
    if work.way is Way.SUBMIT:
        _refuse_mistakes(store, [given] if isinstance(given, Workflow) else work.tasks, work.refusal)
    features = [*work.features, *features_used(work.notify, work.tasks, work.around)]
    # Features stay in use for ever, so the runs of a stored definition need not check them again.
    if work.way.is_new:
        store.require(features, work.refusal)
    if STAGE_5_FEATURES.isdisjoint(features) and work.project == DEFAULT_PROJECT:
        return given
    stage5.admission(store).check(work)
    return stage5.admission(store).decide_inputs(given) if isinstance(given, Workflow) else given  # type: ignore[return-value]


def in_callers_project(submissions: Sequence[Submission]) -> Sequence[Submission]:
    """Give the caller's project to the new tasks that name none. Raises NeedsProject."""
    if scope() is None:
        return submissions
    return [task if task.project else task.in_project(callers_project()) for task in submissions]


def with_project(store: TaskStore, workflow: Workflow) -> Workflow:
    """Give a project to a new workflow that names none: the caller's, or for the whole server that of its jobs."""
    if workflow.project:
        return workflow
    if scope() is None and workflow.jobs:
        return workflow.in_project(read_project_of(store.redis, store.keys, workflow.jobs[0]))
    return workflow.in_project(callers_project())


def admit_schedule(store: TaskStore, schedule_id: str, schedule: Schedule) -> None:
    """Call `admit` for a schedule that is about to be stored."""

    def stored() -> Iterable[Mistake]:
        (record,) = store.schedules([schedule_id])
        return mistakes_of(record.schedule) if record else ()

    refuse_certain(mistakes_of(schedule), InvalidSchedule, stored)
    project = read_project_of(store.redis, store.keys, schedule_id)
    admit(store, replace(_work_of(schedule, Way.DEFINE), project=project))


def admit_retry(store: TaskStore, task_ids: Sequence[str], way: Way = Way.RETRY) -> None:
    """Call `admit` for those of these tasks that a retry would run again."""
    again = [
        task.as_submission().with_trust(task.trust)
        for task in store.each(task_ids)
        if isinstance(task, Task) and task.status in (Status.FAILED, Status.CANCELLED)
    ]
    for project in sorted({task.project for task in again}):
        admit(store, [task for task in again if task.project == project], way)


def scheduled_run(
    store: TaskStore, schedule: Schedule, due: DueSchedule, turn: PendingRun, way: Way = Way.TIME, *, project: str = ""
) -> Submission | Workflow:
    """Return the admitted task or workflow for one time of a schedule. Raises Rejected if it can't be started.

    A caller that knows the schedule's `project` saves a round trip.
    """
    if schedule.jobs:
        run = stage5.jobs(store).scheduled_run(schedule, due.schedule_id, turn, due.trust)
    else:
        run = build_run(schedule, due.schedule_id, turn).with_trust(due.trust)
    run = run.in_project(project or read_project_of(store.redis, store.keys, due.schedule_id))
    try:
        return admit(store, run, way)
    except (InvalidTask, InvalidWorkflow) as error:
        raise InvalidSchedule(*error.args) from None


def store_workflow(store: TaskStore, workflow_id: str, workflow: Workflow, by: str) -> Submitted:
    """Like TaskStore.put_workflow, also for a workflow that names jobs. Raises InvalidWorkflow."""
    workflow = with_project(store, workflow)
    submitted = (stage5.jobs(store) if workflow.jobs else store).put_workflow(workflow_id, workflow, by)
    if submitted.answer is Answer.CONFLICT and (why := why_id_is_foreign(store, workflow_id, workflow.project)):
        raise InvalidWorkflow(why)
    return submitted


def why_id_is_foreign(store: TaskStore, run_id: str, project: str) -> str:
    """Return why work of this project can't have an id, or ''. The scripts answer only CONFLICT for such an id."""
    if read_project_of(store.redis, store.keys, run_id) in (DEFAULT_PROJECT, project):
        return ""
    english = "the id {} begins with the prefix of another project; choose another id, or that project with --project"
    return phrase("project.foreign-id", english, repr(run_id))


def visible_projects(store: TaskStore) -> list[str]:
    """Return the ids of the projects that a warning may name to the caller."""
    return list(filter(in_scope, read_projects(store.redis, store.keys)))


def _refuse_mistakes(store: TaskStore, submitted: Sequence[TaskSpec | Workflow], refusal: type[Rejected]) -> None:
    """Refuse a certain mistake, unless its id is taken: an older version may have accepted the same request."""
    for work in submitted:
        if certain := [mistake for mistake in mistakes_of(work) if mistake.certain]:
            known_workflow = isinstance(work, Workflow) and store.workflow_digest(work.workflow_id or "")
            if not (known_workflow or (isinstance(work, Submission) and store.has_id_of(work))):
                raise refusal(certain[0].message)


def _work_of(given: Sequence[Submission] | Submission | Workflow | Schedule, way: Way) -> Work:
    if isinstance(given, Schedule):
        workflow, features = given.workflow, [JOBS] if given.jobs else []
        tasks = list(workflow.tasks.values()) if workflow else [given.task] if given.task else []
        return Work(way, InvalidSchedule, tasks, [given, *([workflow] if workflow else [])], given.job or "", features)
    if isinstance(given, Workflow):
        steps, job = list(given.tasks.values()), given.job_run.job_id if given.job_run else ""
        return Work(
            way,
            InvalidWorkflow,
            steps,
            [given],
            job,
            [JOBS] if job or any(one.job or one.job_run for one in steps) else [],
            project=given.project or DEFAULT_PROJECT,
        )
    submitted = [given] if isinstance(given, Submission) else given
    of_jobs = not way.is_new and any(task.job_run or (task.trust and task.trust.origin) for task in submitted)
    project = next((task.project for task in submitted if task.project not in ("", DEFAULT_PROJECT)), DEFAULT_PROJECT)
    return Work(way, InvalidTask, submitted, features=[JOBS] if of_jobs else [], project=project)
