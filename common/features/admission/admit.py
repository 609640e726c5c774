"""The one admission: all work passes `admit` before it is stored, whichever way it came.

What must be atomic is checked by the scripts that store the work: the limit of waiting tasks, and approvals.
"""

from collections.abc import Callable, Collection, Sequence
from typing import Protocol

from common.domain.errors import InvalidTask
from common.domain.status import Status
from common.domain.task import Submission, Task
from common.domain.tracing import caller
from common.features.admission.checks import mistakes_of_task
from common.features.admission.refusal import refuse, refused
from common.features.admission.variables import When
from common.features.admission.work import Way, Work
from common.features.basic_store import BasicStore
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.features.stage5.teams.store import read_project_of
from common.features.upgrades.versions import JOBS, STAGE_5_FEATURES, features_used
from common.process.plugins import Hook
from common.text.phrases import phrase


class Stage5Admission(Protocol):
    """The checks for work that uses stage 5."""

    def check(self, work: Work) -> None:
        """Raise Rejected unless the caller may have it run. Raises Unavailable."""


_STAGE_5 = Hook[Callable[[BasicStore], Stage5Admission]]("stage5_ops.automation.admission:Admission")
_REFUSE_IF_NO_AGENT_ACCEPTS = Hook[Callable[[BasicStore, Work], None]](
    "stage5_ops.automation.untrusted_work:refuse_if_no_agent_accepts"
)


def admit(store: BasicStore, given: Sequence[Submission] | Submission | Work, way: Way = Way.SUBMIT) -> None:
    """Raise Rejected if the work may not run, and Unavailable. Workflows, schedules and jobs come as a Work."""
    if isinstance(given, Work):
        work = given
    else:
        work = _work_of(store, given, way)
    features = [*work.features, *features_used(work.notify, work.tasks, work.around)]
    # Features stay in use for ever, so the runs of a stored definition need not check them again.
    if work.way.is_new:
        store.require(features, work.refusal)
    uses_stage_5 = work.project != DEFAULT_PROJECT or not STAGE_5_FEATURES.isdisjoint(features)
    if uses_stage_5:
        _STAGE_5.target(store).check(work)
    # A receiver that stops working later must not keep work from running, nor a task from passing it on.
    if store.dead_receivers and work.way.is_new and work.notify and not work.is_by_task:
        store.dead_receivers.refuse(work.notify, work.refusal)
    if work.way.is_new and not caller.get().trusted:
        _REFUSE_IF_NO_AGENT_ACCEPTS.target(store, work)


def admit_new_tasks(store: BasicStore, tasks: Sequence[Submission]) -> None:
    """Like `admit`, for tasks that somebody submits outside a workflow, schedule or job. Refuses their mistakes."""
    admit(store, tasks)
    # A child was checked as it was written. What it has inherited since is not its mistake.
    refuse_task_mistakes(store, [task for task in tasks if not task.is_by_task])


def refuse_task_mistakes(store: BasicStore, tasks: Sequence[Submission], around: Collection[When] = ()) -> None:
    """Raise InvalidTask for the first new task that has a mistake. `around` is as for `mistakes_of_task`."""
    for task in tasks:
        mistakes = refused(mistakes_of_task(task, around=around))
        # The store can have such a task from before a rule. Repeating its request must still be safe.
        if mistakes and not store.has_id_of(task):
            refuse(mistakes, InvalidTask)


def admit_retry(store: BasicStore, task_ids: Sequence[str], way: Way = Way.RETRY) -> None:
    """Call `admit` for those of these tasks that a retry would run again."""
    retried = [
        task.as_submission().with_trust(task.trust)
        for task in store.get_many_or_errors(task_ids)
        if isinstance(task, Task) and task.status in (Status.FAILED, Status.CANCELLED)
    ]
    for project in sorted({task.project for task in retried}):
        tasks_of_project = [task for task in retried if task.project == project]
        admit(store, tasks_of_project, way)


def why_id_is_foreign(store: BasicStore, run_id: str, project: str) -> str:
    """Return why work of this project can't have an id, or ''. The scripts answer only CONFLICT for such an id."""
    if read_project_of(store.redis, store.keys, run_id) in (DEFAULT_PROJECT, project):
        return ""
    english = "the id {} begins with the prefix of another project; choose another id, or that project with --project"
    return phrase("project.foreign-id", english, repr(run_id))


def _work_of(store: BasicStore, given: Sequence[Submission] | Submission, way: Way) -> Work:
    submissions = [given] if isinstance(given, Submission) else given
    features = []
    if not way.is_new and any(map(_belongs_to_job, submissions)):
        features.append(JOBS)
    return Work(
        way,
        InvalidTask,
        submissions,
        features=features,
        project=_first_named_project(submissions),
        is_stored=lambda: all(map(store.has_id_of, submissions)),
    )


def _belongs_to_job(task: Submission) -> bool:
    """Return whether a task is the run of a job, or descends from such a run."""
    return bool(task.job_run or (task.trust and task.trust.origin))


def _first_named_project(submissions: Sequence[Submission]) -> str:
    """Return the first project other than the default one, or else the default. Stage 5 refuses mixed projects."""
    for task in submissions:
        if task.project not in ("", DEFAULT_PROJECT):
            return task.project
    return DEFAULT_PROJECT
