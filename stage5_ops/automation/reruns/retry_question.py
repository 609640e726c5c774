"""The question before a retry that repeats steps which have succeeded."""

from flask import Response, request

from stage5_ops.automation.jobs.console.questions import ask_before_retry
from stage5_ops.automation.open_work.console.questions import is_confirmed
from stage5_ops.automation.reruns.operations import StoreRetries
from stage5_ops.automation.reruns.retry_plans import RetryPlan
from stage5_ops.base.runs import RunRef
from stage5_ops.console.page_request import PageRequest


def plan_of(visit: PageRequest, run: RunRef, *, from_archive: bool) -> RetryPlan | None:
    """Return what the retry of a workflow or task would do; None if that does not exist."""
    retries = StoreRetries.on(visit.context.service)
    plan = retries.plan_workflow_retry if run.kind == "workflow" else retries.plan_task_retry
    return plan(run.id, from_archive)


def question_before_retry(visit: PageRequest, run: RunRef) -> Response | None:
    """Return the page that asks first, or None if the retry may go ahead. Raises Unavailable."""
    if is_confirmed():
        return None
    plan = plan_of(visit, run, from_archive=True)
    if question := ask_before_retry(visit, run, plan=plan):
        return question
    if not (plan and plan["repeats"]):
        return None
    fields = [field for field in request.form.items(multi=True) if field[0] != "form_key"]
    return visit.page("retry-question.html", live=False, plan=plan, back=run.page, action=request.path, fields=fields)
