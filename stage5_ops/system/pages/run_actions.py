"""What the user can do with a run, and which of that is recommended."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from urllib.parse import urlencode

from common.features.queries.answers import TaskDocument
from common.features.workflows.answers import StepDocument, WorkflowDocument
from stage5_ops.automation.followers.pages import followers_of
from stage5_ops.automation.jobs.console.directory_advice import directory_advice
from stage5_ops.automation.reruns.pages import Advice, failed_steps, retry_advice
from stage5_ops.base.runs import Run
from stage5_ops.console.page_request import PageRequest

RETRYABLE = ("FAILED", "CANCELLED")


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


@dataclass(frozen=True, slots=True)
class Choice:
    """The actions at the top of a run's page, and the warnings about its retry."""

    recommended: Action | None = None
    buttons: Sequence[Action] = ()
    menu: Sequence[Action] = ()
    warnings: Sequence[str] = ()


@dataclass(frozen=True, slots=True)
class RunActions:
    """The actions that this user can take on a run now."""

    visit: PageRequest
    run: Run
    is_left_behind: bool

    def choice(self, document: TaskDocument | WorkflowDocument, outer: TaskDocument | None) -> Choice:
        """Arrange the actions on the whole run. `outer` is the step that has started a child run."""
        if not self.visit.may("runner"):
            return Choice()
        actions = list(self._of_task(document) if "taskId" in document else self._of_workflow(document, outer))
        if self.run.job_id and not document.get("machine"):
            path = f"/jobs/{self.run.job_id}?{self.run.ref.kind}={self.run.ref.id}"
            actions.append(Action("again", "jobs.again", "action.again", path, is_link=True))
        if document["status"] not in RETRYABLE:
            return Choice(buttons=actions)
        advice = retry_advice(self.visit, document) if self._may_repeat else Advice()
        recommended = next((action for action in actions if action.name == advice.way), None)
        if "taskId" in document:
            recommended = self._set_directory(document) or recommended
        others = [action for action in actions if action is not recommended]
        if len(actions) == 1:
            return Choice(recommended, buttons=others, warnings=advice.warnings)
        return Choice(recommended, menu=others, warnings=advice.warnings)

    def of_step(self, step: TaskDocument | StepDocument, shown: TaskDocument) -> list[Action]:
        """Return the actions on a step. If that is a child run, `shown` is one of its tasks."""
        actions = [*self._cancel_and_retry(step), *self._duplicate(shown)] if self.visit.may("runner") else []
        return [replace(action, name=f"{action.name}-step") for action in actions]

    @property
    def _may_repeat(self) -> bool:
        return self.visit.may("operator") and not self.is_left_behind

    def _set_directory(self, task: TaskDocument) -> Action | None:
        """Return the link that fixes the job, if a retry would not find its script or directory either."""
        advice = directory_advice(self.visit, task)
        if not (advice and advice.link):
            return None
        return Action("set-directory", "directory.link", "editor.cwd-how", advice.link, is_link=True)

    def _of_task(self, task: TaskDocument) -> Iterator[Action]:
        yield from self._cancel_and_retry(task)
        yield from self._duplicate(task)

    def _cancel_and_retry(self, task: TaskDocument | StepDocument) -> Iterator[Action]:
        page = f"/tasks/{task['taskId']}"
        if task.get("submitted") or task["status"] not in ("SUCCESS", *RETRYABLE):
            question = "cancel.sure-family" if task.get("submitted") else "cancel.sure"
            yield Action("cancel", "cancel.verb", "action.cancel", f"{page}/cancel", question=question)
        if self._may_repeat and task["status"] in RETRYABLE:
            retry = Action("retry", "retry.verb", "action.retry-task", f"{page}/retry")
            yield retry
            yield from self._without_followers(retry)

    def _duplicate(self, task: TaskDocument) -> Iterator[Action]:
        if self.visit.may("operator") and not task.get("job"):
            path = f"/tasks/new?from={task['taskId']}"
            yield Action("duplicate", "task.duplicate", "action.duplicate", path, is_link=True)

    def _of_workflow(self, workflow: WorkflowDocument, outer: TaskDocument | None) -> Iterator[Action]:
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
            target = f"/tasks/{outer['taskId']}" if outer and outer["status"] in RETRYABLE else page
            retry = Action("retry", "workflow.retry", "action.retry-steps", f"{target}/retry")
            yield retry
            if not is_child:
                yield from self._without_followers(retry)
        if not workflow.get("job"):
            yield Action("repeat", "workflow.repeat", "action.repeat", f"{page}/repeat")
        elif has_ended and not is_child:
            query = urlencode({"from": failed_steps(workflow)}, doseq=True)
            yield Action("rerun", "rerun.title", "action.rerun", f"{page}/rerun?{query}".rstrip("?"), is_link=True)

    def _without_followers(self, retry: Action) -> Iterator[Action]:
        if self.run.job_id and followers_of(self.visit, self.run.job_id):
            yield Action("retry-alone", "action.alone", "action.alone-how", retry.path, fields={"followers": "no"})
