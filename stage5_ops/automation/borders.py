"""The part of the admission that keeps work within its project, whoever asks for it.

Names are judged by their prefix alone, so no refusal shows what exists in another project. Secrets and bundles have
their own checks, and stage5_ops/automation/projects/scripts/borders.lua has those that must be atomic.
"""

from collections.abc import Iterable, Iterator

from common.domain.errors import InvalidWorkflow
from common.domain.task import Submission
from common.features.admission.work import Way, Work
from common.features.schedules.timetable import Timetable
from common.features.stage5.jobs.job_run import MayBeRun
from common.features.stage5.teams.names import Names
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.features.stage5.teams.stored_run import StoredRun
from common.features.workflows.store import StoredWorkflow
from common.features.workflows.workflow import Workflow
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from dts_client.inheritance import RANDOM_ID
from stage5_ops.automation.jobs.changes import JobChange
from stage5_ops.base import project_refusals as refusals
from stage5_ops.history.runs.reader import RunReader


class Borders:
    """Reads the projects at most once, so use it for one request. Raises Unavailable."""

    def __init__(self, store: TaskStore) -> None:
        self._store = store
        self._names = Names(store)

    def check(self, work: Work) -> None:
        """Raise Rejected if the work's project does not exist, or if the work reaches into another one."""
        if work.way is Way.RETRY_MANY:
            # In a retry of many tasks, the script refuses each task by itself.
            return
        if work.way is Way.RETRY:
            why = self._why_no_retry(work)
        else:
            why = next(self._problems(work), "")
        if why:
            raise work.refusal(why)

    def check_copy(self, stored: StoredWorkflow) -> None:
        """Raise InvalidWorkflow if a workflow can't be submitted again in its project."""
        if why := self._why_not_again(stored.project, [stored], [stored.job_id, *stored.workflow.jobs]):
            raise InvalidWorkflow(why)

    def _why_no_retry(self, work: Work) -> str:
        runs: Iterable[StoredRun] = ()
        # The runs are needed only to detect a removed project, and the default project is never removed.
        if work.project != DEFAULT_PROJECT:
            # The tasks of such a retry belong to one run, so the first one is enough.
            ids = [task.task_id or "" for task in work.tasks[:1] if isinstance(task, Submission)]
            runs = RunReader(self._store).origins("task", ids)
        return self._why_not_again(work.project, runs, _jobs_of(work))

    def _problems(self, work: Work) -> Iterator[str]:
        """Yield the reasons to refuse new work. Raises Rejected if its tasks are of several projects."""
        project = work.project
        if project != DEFAULT_PROJECT and project not in self._names.projects:
            yield refusals.unknown_project(project).args[0]
        for part in (*work.around, *work.tasks):
            if isinstance(part, Submission) and (part.project or DEFAULT_PROJECT) != project:
                raise refusals.mixed_projects()
            if isinstance(part, Workflow) and part.project not in ("", project):
                english = "workflow.project: the name of a job or schedule says whose it is; leave this field out"
                yield phrase("project.in-definition", english)
            if isinstance(part, Timetable) and self._has_foreign_calendar(part, project):
                english = (
                    "calendar: there is no calendar {} in the project {}. "
                    "A schedule can use the calendars of its own project, and those of default"
                )
                yield phrase("project.calendar", english, repr(part.calendar), project)
            if work.way is Way.SUBMIT and project != DEFAULT_PROJECT:
                yield from _wrong_id(part, project)
        yield from self._foreign_jobs(work)

    def _has_foreign_calendar(self, timetable: Timetable, project: str) -> bool:
        owner = self._names.project(timetable.calendar or "")
        return owner not in (DEFAULT_PROJECT, project)

    def _foreign_jobs(self, work: Work) -> Iterator[str]:
        for job in _jobs_of(work):
            if self._names.project(job) != work.project:
                yield refusals.foreign_job(job, work.project)

    def _was_removed(self, project: str, runs: Iterable[StoredRun]) -> bool:
        """Return whether the project of these runs was removed. A later project can have the same id."""
        if project == DEFAULT_PROJECT:
            return False
        if project not in self._names.projects:
            return True
        since = self._names.projects[project].since
        return any(run.created_at and run.created_at <= since for run in runs)

    def _why_not_again(self, project: str, runs: Iterable[StoredRun], jobs: Iterable[str]) -> str:
        """Return why these runs can't be retried or copied: their project is gone, or a job has left it. Else ''."""
        if self._was_removed(project, runs):
            return phrase("project.removed", "its project {} was removed, so it can't run again", project)
        for job_id in jobs:
            if job_id and self._names.project(job_id) != project:
                english = (
                    "the job {0} has moved to another project since this run, so the run can't be repeated. "
                    "An operator of that project can start a new one: `dts run {0}`"
                )
                return phrase("project.adopted", english, job_id)
        return ""


def _jobs_of(work: Work) -> list[str]:
    """Return the jobs that the work names or is a run of."""
    if isinstance(work, JobChange):
        return work.new.named_jobs if work.new else []
    jobs: set[str | None] = {work.job}
    for task in work.tasks:
        if isinstance(task, MayBeRun) and task.job_run:
            jobs.add(task.job_run.job_id)
        # `vars`, because only the steps of workflows have the field `job`.
        jobs.add(vars(task).get("job"))
    return sorted(job for job in jobs if job)


def _chosen_id(part: object) -> str | None:
    if isinstance(part, Submission):
        return part.task_id
    if isinstance(part, Workflow):
        return part.workflow_id
    return None


def _wrong_id(part: object, project: str) -> Iterator[str]:
    """Yield a reason if the id that the caller chose for a task or workflow does not fit the project."""
    chosen = _chosen_id(part)
    if not chosen:
        return
    is_allowed = chosen.startswith(f"{project}-") or RANDOM_ID.fullmatch(chosen)
    if not is_allowed:
        english = "ids in the project {0} begin with {0}-, or are random like a UUID; use {1}, or leave the id out"
        yield phrase("project.own-id", english, project, repr(f"{project}-{chosen}"))
