"""Workflows: a list, and each as a picture of its tasks and bars over time."""

from collections.abc import Mapping
from typing import Any

from flask import Response, request

from common.domain.phrases import phrase
from common.domain.status import Answer, Status
from common.domain.timestamps import to_seconds_or_none
from common.service.operations import role_of
from common.service.store_service import StoreService
from stage4_api.api.problems import NOT_FOUND, Problem
from stage4_api.api.requests import parse_path
from stage4_api.api.routes import retry_once
from stage5_ops.console.page_request import FlashMessage, PageRequest, PageRoute
from stage5_ops.system.pages.charts import Bar
from stage5_ops.system.pages.graph import HEIGHT, WIDTH, layout_graph

SHOWN = 50


def list_workflows(visit: PageRequest) -> Response:
    """Show workflows, newest first."""
    found, cursor = visit.context.service.workflows(SHOWN, request.args.get("cursor", "")[:100])
    return visit.page("workflows.html", live=True, workflows=found, cursor=cursor)


def show(visit: PageRequest) -> Response:
    """Show a workflow with its tasks."""
    found = _found(visit)
    now = visit.context.clock.time()
    return visit.page(
        "workflow.html",
        live=True,
        workflow=found,
        final=Status(found["status"]).final,
        picture=layout_graph(found["tasks"]),
        box=(WIDTH, HEIGHT),
        rows=[(task, _bar(task, found, now)) for task in found["tasks"]],
    )


def cancel(visit: PageRequest) -> Response:
    """Cancel a workflow; the second time also the tasks that always run."""
    found = _found(visit)
    workflow_id, spared = found["workflowId"], "" if found["cancelled"] else "always"
    retry_once(lambda: visit.context.service.cancel_workflow(workflow_id, visit.by, spared))
    return visit.then(f"/workflows/{workflow_id}", FlashMessage("workflow.cancelled"))


def retry(visit: PageRequest) -> Response:
    """Run again what failed."""
    workflow_id = _id(visit)
    answer = visit.context.service.retry_workflow(workflow_id, visit.by)
    if answer is Answer.NOT_FOUND:
        raise _unknown(workflow_id)
    message = FlashMessage("workflow.retried") if answer.done else FlashMessage("workflow.nothing-failed", "note")
    return visit.then(f"/workflows/{workflow_id}", message)


def repeat(visit: PageRequest) -> Response:
    """Submit the same workflow again."""
    workflow_id = _id(visit)
    new_id = visit.context.service.repeat_workflow(workflow_id, visit.by)
    if not new_id:
        raise _unknown(workflow_id)
    return visit.then(f"/workflows/{new_id}", FlashMessage("workflow.repeated"))


def _bar(task: Mapping[str, Any], workflow: Mapping[str, Any], now: float) -> Bar | None:
    """When the task ran, on the time line of its workflow."""
    begin, started = to_seconds_or_none(workflow["createdAt"]), to_seconds_or_none(task["startedAt"])
    if begin is None or started is None:
        return None
    end, ended = to_seconds_or_none(workflow["finishedAt"]) or now, to_seconds_or_none(task["finishedAt"]) or now
    scale = 100 / max(0.001, end - begin)
    x = min(99.0, max(0.0, (started - begin) * scale))
    kind = str(task["status"]).lower() if Status(task["status"]).final else "running"
    return Bar(kind, round(x, 2), round(max(0.6, min(100 - x, (ended - started) * scale)), 2))


def _found(visit: PageRequest) -> Mapping[str, Any]:
    workflow_id = _id(visit)
    found = visit.context.service.workflow(workflow_id)
    if found is None:
        raise _unknown(workflow_id)
    return found


def _id(visit: PageRequest) -> str:
    return parse_path({"workflowId": visit.path["workflow_id"]})["workflowId"]


def _unknown(workflow_id: str) -> Problem:
    return Problem(NOT_FOUND, phrase("page.no-workflow", "there is no workflow {}", repr(workflow_id)))


PAGES = [
    PageRoute("GET", "/workflows", role_of(StoreService.workflows), list_workflows),
    PageRoute("GET", "/workflows/<workflow_id>", role_of(StoreService.workflow), show),
    PageRoute("POST", "/workflows/<workflow_id>/cancel", role_of(StoreService.cancel_workflow), cancel),
    PageRoute("POST", "/workflows/<workflow_id>/retry", role_of(StoreService.retry_workflow), retry),
    PageRoute("POST", "/workflows/<workflow_id>/repeat", role_of(StoreService.repeat_workflow), repeat),
]
