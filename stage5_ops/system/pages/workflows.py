"""Workflows: a list, and each as a picture of its steps and bars over time."""

from collections.abc import Mapping
from typing import Any

from flask import Response, request
from werkzeug.datastructures import MultiDict

from common.domain.phrases import phrase
from common.domain.status import Answer, Status
from common.domain.timestamps import to_seconds_or_none
from common.domain.workflows.steps import label, listed_tasks, visible_tasks
from common.service.operations import role_of
from common.service.store_service import StoreService
from stage4_api.api.problems import NOT_FOUND, Problem
from stage4_api.api.requests import parse_path, parse_query
from stage4_api.api.routes import retry_once
from stage4_api.api.workflow_models import StepListing
from stage4_api.api.workflows import read_steps
from stage5_ops.console.page_request import FlashMessage, PageRequest, PageRoute
from stage5_ops.system.pages.charts import Bar
from stage5_ops.system.pages.graph import HEIGHT, WIDTH, layout_graph
from stage5_ops.system.pages.tasks import list_tasks as list_workflows


def show(visit: PageRequest) -> Response:
    """Show a workflow with its steps. `?step=NAME&page=N` opens a fan-out."""
    wanted = parse_query(
        StepListing, MultiDict({name: request.args[name] for name in ("step", "page") if name in request.args})
    )
    found = read_steps(visit.context, _id(visit), wanted.model_copy(update={"values": "true"}))
    now = visit.context.clock.time()
    return visit.page(
        "workflow.html",
        live=True,
        workflow=found,
        final=Status(found["status"]).final,
        picture=layout_graph(found["steps"]),
        box=(WIDTH, HEIGHT),
        opened=wanted.step,
        rows=[(step, visible_tasks(step, wanted.step)) for step in found["steps"]],
        bar_of=lambda task: _bar(task, found, now),
        tasks=[{**task, "name": label(task)} for task in listed_tasks(found["steps"])],
    )


def cancel(visit: PageRequest) -> Response:
    """Cancel a workflow; the second time also the tasks that always run."""
    found = read_steps(visit.context, _id(visit), StepListing())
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
