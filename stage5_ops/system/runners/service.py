"""Internal. RunnerService: the operations as a runner sees them.

A foreign job, task or workflow gives the same result as one that does not exist, so handlers answer both alike.
"""

import hashlib
import logging
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import cache
from typing import Any, NoReturn

from common.domain.errors import InvalidJob, InvalidTask, InvalidWorkflow, UnknownMethod
from common.domain.query import Query
from common.domain.responses import LogPage, Page
from common.domain.stage5.budget import is_about_budget
from common.domain.stage5.job_patterns import matches
from common.domain.stage5.job_run import JobRun
from common.domain.status import Answer
from common.domain.task import Task
from common.domain.workflows.expansion import name_of
from common.service.documents import task_document
from common.service.operations import Document, Operation
from common.service.tasks import ServiceProxy, TaskService
from common.store.reading import Progress
from common.store.search import matches_query
from dts_client.run_names import RunId
from stage4_api.api.problems import FORBIDDEN, Problem, task_not_found
from stage5_ops.automation.approvals.operations import StoreApprovals
from stage5_ops.automation.jobs.console.operations import JobYear, LastSuccess, StoreJobYear
from stage5_ops.automation.jobs.documents import JobDocument, JobList, RunList, Started
from stage5_ops.automation.jobs.operations import StoreJobs
from stage5_ops.automation.late_runs.model import LateList
from stage5_ops.automation.late_runs.operations import StoreLateRuns
from stage5_ops.base.runs import Kind
from stage5_ops.history.artifacts.documents import Artifacts, LocatedArtifact, ShortList
from stage5_ops.history.artifacts.operations import StoreArtifacts
from stage5_ops.history.log_search.operations import StoreSearch
from stage5_ops.history.log_search.results import MatchPage
from stage5_ops.history.runs.children import ChildSteps
from stage5_ops.history.runs.day import Day
from stage5_ops.history.runs.operations import StoreRuns
from stage5_ops.system.runners import views

log = logging.getLogger("dts.runners")


class RunnerService(ServiceProxy):
    """The service for one request of the runner with this token name. Operations that it lacks raise Problem (403)."""

    def __init__(self, service: TaskService, name: str, patterns: Sequence[str]) -> None:
        self._service, self._name, self._patterns = service, name, list(patterns)
        self._jobs, self._runs = StoreJobs.on(service), StoreRuns.on(service)
        self._files = StoreArtifacts.on(service)
        self._own: dict[tuple[Kind, str], bool] = {}
        """The runs that were checked, so that a stream does not ask again for each part."""
        self._job_of = cache(self._read_job)
        """Cached, because a page of tasks can have many items of one large workflow."""

    def _method(self, _operation: Operation) -> Callable[..., Any]:
        def refuse(*_: object, **__: object) -> NoReturn:
            raise Problem(FORBIDDEN, "a runner can only run its jobs, and read and cancel their runs")

        return refuse

    def jobs(
        self, limit: int, cursor: str = "", search: str = "", failing: bool = False, patterns: object = None
    ) -> JobList:
        page = self._jobs.jobs(limit, cursor, search, failing, self._patterns)
        return page | {"jobs": [views.job_view(job) for job in page["jobs"]]}

    def job(self, job_id: str, revision: int = 0) -> JobDocument | None:
        with self._without_reasons(job_id):
            job = self._jobs.job(job_id, revision) if matches(self._patterns, job_id) else None
        return job and views.job_view(job)

    def job_runs(self, job_id: str, limit: int, cursor: str = "") -> RunList | None:
        page = self._jobs.job_runs(job_id, limit, cursor) if matches(self._patterns, job_id) else None
        return page and page | {"runs": [views.run_view(run) for run in page["runs"]]}

    def job_run(self, job_id: str, number: int) -> RunId | None:
        return self._jobs.job_run(job_id, number) if matches(self._patterns, job_id) else None

    def job_year(self, job_id: str) -> JobYear | None:
        with self._without_reasons(job_id):
            return StoreJobYear.on(self._service).job_year(job_id) if matches(self._patterns, job_id) else None

    def usual_seconds(self, job_id: str, before: str) -> float | None:
        return StoreJobYear.on(self._service).usual_seconds(job_id, before) if matches(self._patterns, job_id) else None

    def last_success(self, job_id: str, before: str) -> LastSuccess | None:
        found = StoreJobYear.on(self._service).last_success(job_id, before) if matches(self._patterns, job_id) else None
        return found and found | {"run": found["run"] and views.run_view(found["run"])}

    def run_job(
        self, job_id: str, params: Mapping[str, Any], by: str, request_id: str = "", run_id: str = ""
    ) -> Started:
        if not matches(self._patterns, job_id):
            return {"answer": str(Answer.NOT_FOUND)}
        # Each runner has its own request ids, so it can't take the one that somebody else will use for this job.
        own_id = request_id and hashlib.sha256(f"runner\n{self._name}\n{request_id}".encode()).hexdigest()
        with self._without_reasons(job_id):
            return views.start_view(self._jobs.run_job(job_id, dict(params), by, own_id, run_id))

    def runs_of_day(self, page: int, patterns: object = None) -> Day:
        return self._runs.runs_of_day(page, self._patterns)

    def late_runs(self, limit: int, ended: bool = False, job: str = "", patterns: object = None) -> LateList:
        return StoreLateRuns.on(self._service).late_runs(limit, ended, job, self._patterns)

    def find(self, query: Query, limit: int, cursor: str = "") -> Page:
        page = self._runs.find_runs(_without_definition(query), self._patterns, limit, cursor)
        # The indexes of the runner's jobs have applied `jobs`.
        shown = [task for task in map(self._view, page.tasks) if matches_query(replace(query, jobs=()), task)]
        return Page(shown, page.next_cursor)

    def search_output(
        self, text: str, query: Query, limit: int, cursor: str = "", patterns: object = None
    ) -> MatchPage:
        return self._search(StoreSearch.on(self._service).search_output, text, query, limit, cursor)

    def search_excerpts(
        self, text: str, query: Query, limit: int, cursor: str = "", patterns: object = None
    ) -> MatchPage:
        return self._search(StoreSearch.on(self._service).search_excerpts, text, query, limit, cursor)

    def _search(self, search: Callable[..., MatchPage], text: str, query: Query, limit: int, cursor: str) -> MatchPage:
        page = search(text, replace(_without_definition(query), jobs=()), limit, cursor, self._patterns)
        found = [replace(one, task=self._view(one.task)) for one in page.matches]
        return replace(page, matches=[one for one in found if matches_query(query, one.task)])

    def get(self, task_id: str) -> Task | None:
        task = self._service.get(task_id) if self._owns("task", task_id) else None
        return task and self._view(task)

    def document(self, task_id: str) -> Document | None:
        task = self.get(task_id)
        return task_document(task) if task else None

    def progress(self, task_ids: Sequence[str]) -> list[Progress | None]:
        return [self._service.progress([one])[0] if self._owns("task", one) else None for one in task_ids]

    def read_log(self, task_id: str, attempt: int, offset: int = 0, limit: int = 65_536) -> LogPage:
        if not self._owns("task", task_id):
            raise task_not_found(task_id)
        return self._service.read_log(task_id, attempt, offset, limit)

    def artifacts(self, task_id: str, attempt: int = 0) -> Artifacts | None:
        return self._files.artifacts(task_id, attempt) if self._owns("task", task_id) else None

    def artifacts_of(self, task_ids: Sequence[str]) -> list[ShortList]:
        return [one for one in self._files.artifacts_of(task_ids) if self._owns("task", one["taskId"])]

    def artifact(self, task_id: str, path: str, attempt: int = 0) -> LocatedArtifact | None:
        return self._files.artifact(task_id, path, attempt) if self._owns("task", task_id) else None

    def artifact_data(self, task_id: str, attempt: int, offset: int, end: int) -> bytes:
        return self._files.artifact_data(task_id, attempt, offset, end) if self._owns("task", task_id) else b""

    def history(self, task_id: str) -> list[Document]:
        return views.history_view(self._service.history(task_id)) if self._owns("task", task_id) else []

    def explain(self, task_id: str) -> Document | None:
        task = self.get(task_id)
        decision = self._service.explain(task_id) if task else None
        return views.decision_view(decision, task) if task and decision else None

    def cancel(self, task_ids: Sequence[str], by: str) -> list[Answer]:
        own = [one for one in task_ids if self._owns("task", one)]
        answers = iter(self._service.cancel(own, by) if own else ())
        return [next(answers) if self._owns("task", one) else Answer.NOT_FOUND for one in task_ids]

    def workflow(self, workflow_id: str) -> Document | None:
        workflow = self._service.workflow(workflow_id) if self._owns("workflow", workflow_id) else None
        return workflow and views.workflow_view(workflow, lambda run: run == workflow_id)

    def workflow_summaries(self, workflow_ids: Sequence[str]) -> list[Document]:
        own = [workflow_id for workflow_id in workflow_ids if self._owns("workflow", workflow_id)]
        return [views.summary_view(summary) for summary in self._runs.workflow_summaries(own)]

    def workflow_steps(
        self, workflow_id: str, step: str = "", page: int = 1, since: str = "", values: bool = False
    ) -> Document | None:
        if not self._owns("workflow", workflow_id):
            return None
        workflow = self._service.workflow_steps(workflow_id, step, page, since, values)
        return workflow and views.workflow_view(workflow, lambda child: self._owns("workflow", child))

    def requests_inside(self, workflow_id: str) -> list[str]:
        """A runner learns that its run waits, but not in which child run."""
        waits = self._owns("workflow", workflow_id) and StoreApprovals.on(self._service).requests_inside(workflow_id)
        return [workflow_id] if waits else []

    def child_steps(self, workflow_id: str, child_ids: Sequence[str]) -> ChildSteps:
        own = [child for child in child_ids if self._owns("workflow", workflow_id) and self._owns("workflow", child)]
        found = self._runs.child_steps(workflow_id, own)
        shown = {child: views.workflow_view({"steps": steps})["steps"] for child, steps in found["steps"].items()}
        return {"steps": shown, "leftOut": {}, "rollbacks": found["rollbacks"]}

    def cancel_workflow(self, workflow_id: str, by: str, spared: str = "always") -> Answer:
        if not self._owns("workflow", workflow_id):
            return Answer.NOT_FOUND
        return self._service.cancel_workflow(workflow_id, by, spared)

    @contextmanager
    def _without_reasons(self, job_id: str) -> Iterator[None]:
        """Log what is wrong with a job, and don't show it: it can name secrets, agents and parts of the definition."""
        try:
            yield
        except (InvalidJob, InvalidTask, InvalidWorkflow) as error:
            if is_about_budget(str(error)):
                raise
            log.warning("the runner %s can't use the job %s: %s", self._name, job_id, error)
            why = f"the job {job_id!r} can't be used now; ask an operator, who finds the reason in the log of the API"
            raise type(error)(why) from None

    def _read_job(self, workflow_id: str) -> JobRun | None:
        try:
            workflow = self._service.workflow_steps(workflow_id)
        except UnknownMethod:
            # Task-managers before 0.7.0.
            workflow = self._service.workflow(workflow_id)
        return JobRun.of(workflow["job"]) if workflow and workflow.get("job") else None

    def _view(self, task: Task) -> Task:
        own_job = bool(task.job and matches(self._patterns, task.job.job_id))
        if not own_job:
            # A step of the runner's workflow that names a foreign job is shown as part of that workflow's run.
            shown = {"name": name_of(task.task_id, task.workflow), "tags": {"workflow": task.workflow}}
            named = task.spec.model_copy(update=shown)
            task = replace(task, job=self._job_of(task.workflow), spec=named)
        own_workflow = bool(task.workflow) and self._owns("workflow", task.workflow)
        return views.task_view(task, own_workflow=own_workflow, own_job=own_job)

    def _owns(self, kind: Kind, run_id: str) -> bool:
        if (kind, run_id) not in self._own:
            self._own[kind, run_id] = any(matches(self._patterns, one) for one in self._runs.jobs_of_run(kind, run_id))
        return self._own[kind, run_id]


def _without_definition(query: Query) -> Query:
    """The store would match the real name, type and tags of a foreign step, so that a runner could guess them."""
    return replace(query, types=(), name="", tags={}, search="")
