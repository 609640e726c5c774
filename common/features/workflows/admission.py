"""Passes workflows through the admission (common.features.admission.admit)."""

from collections.abc import Collection
from functools import partial
from typing import TYPE_CHECKING, cast

from common.domain.errors import InvalidWorkflow
from common.domain.status import Answer
from common.domain.task import Submission
from common.features.admission.admit import admit, why_id_is_foreign
from common.features.admission.refusal import refuse, refused
from common.features.admission.variables import When
from common.features.admission.work import Way, Work
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.features.stage5.teams.scope import callers_project, scope
from common.features.stage5.teams.store import read_project_of
from common.features.upgrades.versions import JOBS
from common.features.workflows import stage5
from common.features.workflows.mistakes import mistakes_of_workflow
from common.features.workflows.workflow import Workflow
from dts_client.status import Submitted

if TYPE_CHECKING:
    from common.store.tasks import TaskStore


def admit_run[Run: Submission | Workflow](store: TaskStore, run: Run, way: Way = Way.SUBMIT) -> Run:
    """Call `admit` for a workflow or a task, and return it as it must be stored."""
    if not isinstance(run, Workflow):
        admit(store, run, way)
        return run
    steps, job = list(run.tasks.values()), run.job_run.job_id if run.job_run else ""
    features = [JOBS] if job or any(step.job or step.job_run for step in steps) else []
    project = run.project or DEFAULT_PROJECT
    is_stored = partial(_is_stored, store, run.workflow_id or "")
    admit(store, Work(way, InvalidWorkflow, steps, [run], job, features, project=project, is_stored=is_stored))
    return cast(Run, stage5.ADMISSION.target(store).decide_inputs(run) if features else run)


def refuse_workflow_mistakes(
    store: TaskStore, workflow_id: str, workflow: Workflow, around: Collection[When] = ()
) -> None:
    """Raise InvalidWorkflow if a new workflow has a mistake. `around` is as for `mistakes_of_task`."""
    mistakes = refused(mistakes_of_workflow(workflow, around))
    # The store can have such a workflow from before a rule. Repeating its request must still be safe.
    if mistakes and not _is_stored(store, workflow_id):
        refuse(mistakes, InvalidWorkflow)


def _is_stored(store: TaskStore, workflow_id: str) -> bool:
    return bool(store.workflows([workflow_id])[0])


def with_project(store: TaskStore, workflow: Workflow) -> Workflow:
    """Give a project to a new workflow that names none: the caller's, or for the whole server that of its jobs."""
    if workflow.project:
        return workflow
    if scope() is None and workflow.jobs:
        return workflow.in_project(read_project_of(store.redis, store.keys, workflow.jobs[0]))
    return workflow.in_project(callers_project())


def store_workflow(store: TaskStore, workflow_id: str, workflow: Workflow, by: str) -> Submitted:
    """Like TaskStore.put_workflow, also for a workflow that names jobs. Raises InvalidWorkflow."""
    workflow = with_project(store, workflow)
    submitted = (stage5.JOBS.target(store) if workflow.jobs else store).put_workflow(workflow_id, workflow, by)
    if submitted.answer is Answer.CONFLICT and (why := why_id_is_foreign(store, workflow_id, workflow.project)):
        raise InvalidWorkflow(why)
    return submitted
