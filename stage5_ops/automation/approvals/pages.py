"""The pages of the console on which people approve and reject runs.

They are not live: a live page can't depend on the user, and must not change while somebody decides on it.
"""

from collections.abc import Callable
from functools import partial

from flask import Response, request

from common.domain.errors import InvalidTask
from common.features.operations.declarations import retry_once, role_of
from stage4_api.api.handling.problems import BAD_REQUEST, INVALID_BODY, Problem, task_not_found
from stage4_api.api.handling.requests import parse_path
from stage5_ops.automation.approvals.answers import ApprovalOutcome
from stage5_ops.automation.approvals.operations import LONGEST_COMMENT, StoreApprovals
from stage5_ops.automation.approvals.routes import request_of
from stage5_ops.base.approval_views import with_short_values
from stage5_ops.console.formats import quote_code
from stage5_ops.console.page_request import FlashMessage, PageRequest, PageRoute
from stage5_ops.console.translation import translated

SHOWN = 200
"""How many requests a page lists."""


def list_approvals(visit: PageRequest) -> Response:
    """List what waits: first for this user, then for others."""
    cursor = request.args.get("cursor", "")[:200]
    found = StoreApprovals.on(visit.context.service).approvals(SHOWN, cursor, visit.by, visit.may("admin"))
    mine = [approval for approval in found["approvals"] if visit.may("operator") and not approval["refusal"]]
    others = [approval for approval in found["approvals"] if approval not in mine]
    return visit.page("approvals.html", mine=mine, others=others, following=found["cursor"])


def show_approval(visit: PageRequest) -> Response:
    """Show all that a decision is for."""
    task_id = _id(visit)
    found = StoreApprovals.on(visit.context.service).approval(task_id, visit.by, visit.may("admin"))
    asked, note = request_of(found, task_id), visit.words("approvals.shortened", n="{n}", id=task_id)
    tasks = [with_short_values(task, note) for task in asked["tasks"]]
    return visit.page("approval.html", asked=asked | {"tasks": tasks}, longest=LONGEST_COMMENT)


def approve(visit: PageRequest) -> Response:
    """Approve the request that the page showed."""
    return _decide(visit, StoreApprovals.on(visit.context.service).approve_task)


def reject(visit: PageRequest) -> Response:
    """Reject the request that the page showed."""
    return _decide(visit, StoreApprovals.on(visit.context.service).reject_task)


def _decide(visit: PageRequest, decide: Callable[..., ApprovalOutcome]) -> Response:
    task_id, asked_at = _id(visit), request.form.get("askedAt", "")[:30]
    if not asked_at:
        raise Problem(BAD_REQUEST, "the form does not say which request it is for; open its page again")
    try:
        done = retry_once(
            partial(decide, task_id, visit.by, request.form.get("comment", ""), asked_at, visit.may("admin"))
        )
    except InvalidTask as error:
        raise Problem(INVALID_BODY, str(error)) from error
    if "request" in done:
        message = FlashMessage(f"approvals.done.{done['request']['state']}")
    elif "refusal" in done:
        message = FlashMessage(
            "approvals.refused", "note", {"why": quote_code(translated(done["refusal"]["detail"], visit.words))}
        )
    else:
        raise task_not_found(task_id)
    return visit.then(f"/approvals/{task_id}", message)


def _id(visit: PageRequest) -> str:
    return parse_path({"taskId": visit.path["task_id"]})["taskId"]


PAGES = [
    PageRoute(
        "GET", "/approvals", role_of(StoreApprovals.approvals), list_approvals, menu="approvals", menu_group="access"
    ),
    PageRoute("GET", "/approvals/<task_id>", role_of(StoreApprovals.approval), show_approval),
    PageRoute("POST", "/approvals/<task_id>/approve", role_of(StoreApprovals.approve_task), approve),
    PageRoute("POST", "/approvals/<task_id>/reject", role_of(StoreApprovals.reject_task), reject),
]
