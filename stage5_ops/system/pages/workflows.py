"""The addresses of workflows: their pages, cancel, retry and repeat."""

from flask import Response, request

from common.domain.errors import InvalidWorkflow
from common.domain.status import Answer
from common.features.operations.declarations import role_of
from common.features.stage5.jobs.approval_reports import why_retry_waits
from common.service.store_service import StoreService
from common.text.phrases import phrase
from stage4_api.api.handling.problems import NOT_FOUND, Problem
from stage4_api.api.handling.requests import parse_path
from stage4_api.api.handling.routes import retry_once
from stage4_api.api.more_routes.workflow_models import StepListing
from stage4_api.api.more_routes.workflows import read_steps
from stage5_ops.automation.jobs.console.questions import operator_may_insist, wants_followers
from stage5_ops.automation.jobs.flows.operations import LeftOutMachines
from stage5_ops.automation.repairs.closing_pages import after_cancel
from stage5_ops.automation.reruns.retry_question import question_before_retry
from stage5_ops.base.runs import RunRef
from stage5_ops.console.page_request import FlashMessage, PageRequest, PageRoute
from stage5_ops.system.pages.run import show_workflow as show
from stage5_ops.system.pages.tasks import list_tasks as list_workflows


def cancel(visit: PageRequest) -> Response:
    """Cancel a workflow; the second time also the tasks that always run."""
    found = read_steps(visit.context, _id(visit), StepListing())
    workflow_id, spared = found["workflowId"], "" if found["cancelled"] else "always"
    retry_once(lambda: visit.context.service.cancel_workflow(workflow_id, visit.by, spared))
    return visit.then(
        f"/workflows/{workflow_id}", FlashMessage("workflow.cancelled"), *after_cancel(visit, workflow_id)
    )


@operator_may_insist
def retry(visit: PageRequest) -> Response:
    """Run again what failed."""
    workflow_id = _id(visit)
    if question := question_before_retry(visit, RunRef("workflow", workflow_id)):
        return question
    answer = visit.context.service.retry_workflow(workflow_id, visit.by, wants_followers())
    if answer is Answer.NOT_FOUND:
        raise _unknown(workflow_id)
    message = FlashMessage("workflow.retried") if answer.done else FlashMessage("workflow.nothing-failed", "note")
    if not answer.done and why_retry_waits(visit.context.service.workflow(workflow_id)):
        message = FlashMessage("workflow.rollback-waits", "note")
    return visit.then(f"/workflows/{workflow_id}", message)


def retry_on_machine(visit: PageRequest) -> Response:
    """Add a machine that the run has left out."""
    workflow_id, machine = _id(visit), request.form.get("machine", "")
    try:
        added = LeftOutMachines.on(visit.context.service).retry_on_machine(workflow_id, machine, visit.by)
    except InvalidWorkflow as error:
        return visit.then(f"/workflows/{workflow_id}", *visit.warnings([str(error)]))
    if added is None:
        raise _unknown(workflow_id)
    message = FlashMessage("workflow.machine-added", values={"machine": machine})
    return visit.then(f"/workflows/{workflow_id}", message, *visit.warnings(added["warnings"]))


@operator_may_insist
def repeat(visit: PageRequest) -> Response:
    """Submit the same workflow again."""
    workflow_id = _id(visit)
    new_id = visit.context.service.repeat_workflow(workflow_id, visit.by, wants_followers())
    if not new_id:
        raise _unknown(workflow_id)
    return visit.then(f"/workflows/{new_id}", FlashMessage("workflow.repeated"))


def _id(visit: PageRequest) -> str:
    return parse_path({"workflowId": visit.path["workflow_id"]})["workflowId"]


def _unknown(workflow_id: str) -> Problem:
    return Problem(NOT_FOUND, phrase("page.no-workflow", "there is no workflow {}", repr(workflow_id)))


PAGES = [
    PageRoute("GET", "/workflows", role_of(StoreService.workflows), list_workflows),
    PageRoute("GET", "/workflows/<workflow_id>", role_of(StoreService.workflow), show),
    PageRoute("POST", "/workflows/<workflow_id>/cancel", role_of(StoreService.cancel_workflow), cancel),
    PageRoute("POST", "/workflows/<workflow_id>/retry", role_of(StoreService.retry_workflow), retry),
    PageRoute("POST", "/workflows/<workflow_id>/machines", role_of(LeftOutMachines.retry_on_machine), retry_on_machine),
    PageRoute("POST", "/workflows/<workflow_id>/repeat", role_of(StoreService.repeat_workflow), repeat),
]
