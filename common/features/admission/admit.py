"""The one admission: all work passes `admit` before it is stored, whichever way it came. Internal.

What must be atomic is checked by the scripts that store the work: the limit of waiting tasks, and approvals.
"""

from collections.abc import Callable, Sequence
from typing import Protocol

from common.domain.errors import InvalidTask
from common.domain.status import Status
from common.domain.task import Submission, Task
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


def admit(store: BasicStore, given: Sequence[Submission] | Submission | Work, way: Way = Way.SUBMIT) -> None:
    """Raise Rejected if the work may not run, and Unavailable. Workflows, schedules and jobs come as a Work."""
    work = given if isinstance(given, Work) else _work_of(given, way)
    features = [*work.features, *features_used(work.notify, work.tasks, work.around)]
    # Features stay in use for ever, so the runs of a stored definition need not check them again.
    if work.way.is_new:
        store.require(features, work.refusal)
    if work.project != DEFAULT_PROJECT or not STAGE_5_FEATURES.isdisjoint(features):
        _STAGE_5.target(store).check(work)


def admit_retry(store: BasicStore, task_ids: Sequence[str], way: Way = Way.RETRY) -> None:
    """Call `admit` for those of these tasks that a retry would run again."""
    again = [
        task.as_submission().with_trust(task.trust)
        for task in store.each(task_ids)
        if isinstance(task, Task) and task.status in (Status.FAILED, Status.CANCELLED)
    ]
    for project in sorted({task.project for task in again}):
        admit(store, [task for task in again if task.project == project], way)


def why_id_is_foreign(store: BasicStore, run_id: str, project: str) -> str:
    """Return why work of this project can't have an id, or ''. The scripts answer only CONFLICT for such an id."""
    if read_project_of(store.redis, store.keys, run_id) in (DEFAULT_PROJECT, project):
        return ""
    english = "the id {} begins with the prefix of another project; choose another id, or that project with --project"
    return phrase("project.foreign-id", english, repr(run_id))


def _work_of(given: Sequence[Submission] | Submission, way: Way) -> Work:
    submitted = [given] if isinstance(given, Submission) else given
    of_jobs = not way.is_new and any(task.job_run or (task.trust and task.trust.origin) for task in submitted)
    project = next((task.project for task in submitted if task.project not in ("", DEFAULT_PROJECT)), DEFAULT_PROJECT)
    return Work(way, InvalidTask, submitted, features=[JOBS] if of_jobs else [], project=project)
