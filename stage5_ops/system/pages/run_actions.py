"""What the user can do with a run, and which of that is recommended."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from urllib.parse import urlencode

from common.domain.errors import DtsError
from common.features.queries.answers import TaskDocument
from common.features.workflows.answers import StepDocument, WorkflowDocument
from stage5_ops.automation.followers.pages import followers_of
from stage5_ops.automation.jobs.console.directory_advice import directory_advice
from stage5_ops.automation.jobs.console.lookup import jobs_of
from stage5_ops.automation.reruns.pages import Advice, accepted_starts, failed_steps, newest_job_id, retry_advice
from stage5_ops.automation.reruns.retry_plans import RetryPlan
from stage5_ops.automation.reruns.retry_question import plan_of
from stage5_ops.base.runs import Run, RunRef
from stage5_ops.console.page_request import PageRequest

RETRYABLE = ("FAILED", "CANCELLED")
MOST_PLANNED = 1000
"""The retry of a run with more tasks is planned only after the click, because each update of its page would do that."""


@dataclass(frozen=True, slots=True)
class Action:
    """A button or a link. `label`, `explanation` and `question` are ids of texts."""

    name: str
    label: str
    explanation: str
    path: str
    is_link: bool = False
    question: str = ""
    """What the browser asks first."""
    fields: Mapping[str, str] = field(default_factory=dict)
    steps: Sequence[str] = ()
    """The steps that its explanation names."""


@dataclass(frozen=True, slots=True)
class Refusal:
    """Takes the place of the action with this name, if a dry run was refused. `label` is the id of a text."""

    name: str
    label: str
    reason: str


@dataclass(frozen=True, slots=True)
class Choice:
    """The actions at the top of a run's page, and the warnings about its retry."""

    recommended: Action | None = None
    buttons: Sequence[Action] = ()
    menu: Sequence[Action] = ()
    warnings: Sequence[str] = ()
    refusals: Sequence[Refusal] = ()


@dataclass(frozen=True, slots=True)
class RunActions:
    """The actions that this user can take on a run now. One that a dry run refuses is left out."""

    visit: PageRequest
    run: Run
    is_left_behind: bool
    task_count: int

    def choice(self, document: TaskDocument | WorkflowDocument, outer: TaskDocument | None) -> Choice:
        """Arrange the actions on the whole run. `outer` is the step that has started a child run."""
        if not self.visit.may("runner"):
            return Choice()
        found = list(self._of_task(document) if "taskId" in document else self._of_workflow(document, outer))
        actions = [action for action in found if isinstance(action, Action)]
        if self.run.job_id and not document.get("machine") and (job_id := self._job_to_run()):
            path = f"/jobs/{job_id}?{self.run.ref.kind}={self.run.ref.id}"
            actions.append(Action("again", "jobs.again", "action.again", path, is_link=True))
        if document["status"] not in RETRYABLE:
            return Choice(buttons=actions)
        advice = retry_advice(self.visit, document) if self._may_repeat else Advice()
        refusals = [refusal for refusal in found if isinstance(refusal, Refusal) and refusal.name == advice.way]
        recommended = None if refusals else next((action for action in actions if action.name == advice.way), None)
        if "taskId" in document:
            recommended = self._set_directory(document) or recommended
        others = [action for action in actions if action is not recommended]
        if len(actions) == 1:
            return Choice(recommended, buttons=others, warnings=advice.warnings, refusals=refusals)
        return Choice(recommended, menu=others, warnings=advice.warnings, refusals=refusals)

    def of_step(self, step: TaskDocument | StepDocument, shown: TaskDocument) -> list[Action]:
        """Return the actions on a step. If that is a child run, `shown` is one of its tasks."""
        found = [*self._cancel_and_retry(step), *self._duplicate(shown)] if self.visit.may("runner") else []
        return [replace(action, name=f"{action.name}-step") for action in found if isinstance(action, Action)]

    def may_rerun_from(self, step: str) -> bool:
        """Return whether a new run can start from this step alone."""
        if not (self._may_repeat and self.run.job_id and self.run.status.final):
            return False
        (start,) = accepted_starts(self.visit, self.run, [[step]])
        return start["steps"] == [step]

    @property
    def _may_repeat(self) -> bool:
        return self.visit.may("operator") and not self.is_left_behind

    def _job_to_run(self) -> str:
        """Return the id of the run's job, or its new id after a rename; '' if it was removed."""
        if self._has_job():
            return self.run.job_id
        job_id = newest_job_id(self.visit, self.run) if self._may_repeat else ""
        return job_id if job_id != self.run.job_id else ""

    def _has_job(self) -> bool:
        """Return whether the run's job still exists. If that is unknown, it may."""
        with suppress(DtsError):
            return jobs_of(self.visit).job(self.run.job_id) is not None
        return True

    def _set_directory(self, task: TaskDocument) -> Action | None:
        """Return the link that fixes the job, if a retry would not find its script or directory either."""
        advice = directory_advice(self.visit, task)
        if not (advice and advice.link):
            return None
        return Action("set-directory", "directory.link", "editor.cwd-how", advice.link, is_link=True)

    def _of_task(self, task: TaskDocument) -> Iterator[Action | Refusal]:
        yield from self._cancel_and_retry(task)
        yield from self._duplicate(task)

    def _cancel_and_retry(self, task: TaskDocument | StepDocument) -> Iterator[Action | Refusal]:
        page = f"/tasks/{task['taskId']}"
        if task.get("submitted") or task["status"] not in ("SUCCESS", *RETRYABLE):
            question = "cancel.sure-family" if task.get("submitted") else "cancel.sure"
            yield Action("cancel", "cancel.verb", "action.cancel", f"{page}/cancel", question=question)
        if self._may_repeat and task["status"] in RETRYABLE:
            retry = self._retry(RunRef("task", task["taskId"]), "retry.verb", "action.retry-task")
            yield retry
            yield from self._without_followers(retry)

    def _duplicate(self, task: TaskDocument) -> Iterator[Action]:
        if self.visit.may("operator") and not task.get("job"):
            path = f"/tasks/new?from={task['taskId']}"
            yield Action("duplicate", "task.duplicate", "action.duplicate", path, is_link=True)

    def _of_workflow(self, workflow: WorkflowDocument, outer: TaskDocument | None) -> Iterator[Action | Refusal]:
        page = self.run.ref.page
        has_ended = self.run.status.final
        is_child = bool(workflow.get("parent"))
        if not has_ended or workflow.get("inFamily"):
            label = "workflow.cancel-always" if workflow["cancelled"] and not has_ended else "cancel.verb"
            yield Action("cancel", label, "action.cancel", f"{page}/cancel", question="workflow.sure")
        if not self._may_repeat:
            return
        if workflow["status"] in RETRYABLE:
            # Once the step of a child run has ended, a retry must go through it.
            target = RunRef("task", outer["taskId"]) if outer and outer["status"] in RETRYABLE else self.run.ref
            retry = self._retry(target, "workflow.retry", "action.retry-steps")
            yield retry
            if not is_child:
                yield from self._without_followers(retry)
        if not workflow.get("job"):
            yield Action("repeat", "workflow.repeat", "action.repeat", f"{page}/repeat")
        elif has_ended and not is_child:
            yield from self._rerun(workflow)

    def _retry(self, target: RunRef, label: str, explanation: str) -> Action | Refusal:
        plan = self._plan_of(target)
        if plan and plan["refusal"]:
            return Refusal("retry", "retry-plan.refused", plan["refusal"])
        if plan and plan["runs"]:
            return Action("retry", label, "retry-plan.explanation", f"{target.page}/retry", steps=plan["runs"])
        return Action("retry", label, explanation, f"{target.page}/retry")

    def _plan_of(self, target: RunRef) -> RetryPlan | None:
        with suppress(DtsError):
            return plan_of(self.visit, target, from_archive=False) if self.task_count <= MOST_PLANNED else None
        return None

    def _rerun(self, workflow: WorkflowDocument) -> Iterator[Action | Refusal]:
        """Link to the plan from the failed steps. If that is refused, let the user choose among the other steps."""
        failed = failed_steps(workflow)
        from_failure, from_beginning = accepted_starts(self.visit, self.run, [failed, self._newest_steps()])
        if failed and from_failure["refusal"]:
            yield Refusal("rerun", "rerun.refused", from_failure["refusal"])
        if from_failure["steps"] or from_beginning["steps"]:
            query = urlencode({"from": from_failure["steps"]}, doseq=True)
            path = f"{self.run.ref.page}/rerun?{query}".rstrip("?")
            yield Action("rerun", "rerun.title", "action.rerun", path, is_link=True)

    def _newest_steps(self) -> list[str]:
        with suppress(DtsError):
            job = jobs_of(self.visit).job(newest_job_id(self.visit, self.run))
            return list(job["workflow"]["tasks"]) if job and job["workflow"] else []
        return []

    def _without_followers(self, retry: Action | Refusal) -> Iterator[Action]:
        if isinstance(retry, Action) and self.run.job_id and followers_of(self.visit, self.run.job_id):
            yield Action("retry-alone", "action.alone", "action.alone-how", retry.path, fields={"followers": "no"})
