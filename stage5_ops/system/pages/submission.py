"""The form to submit a task, or an existing one again with changes."""

from collections.abc import Mapping

from flask import Response, request

from common.domain.errors import DtsError, InvalidTask, Unavailable
from common.domain.status import Answer
from common.features.admission.checks import as_warnings, mistakes_of_task
from common.features.operations.declarations import role_of
from common.features.queries.documents import task_document
from common.features.schedules.timetable import with_zone
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.service.store_service import StoreService
from stage4_api.api.handling.problems import REFUSED, task_not_found
from stage4_api.api.handling.requests import chosen_project, parse_path
from stage4_api.api.handling.routes import retry_once
from stage5_ops.console.formats import quote_code
from stage5_ops.console.page_request import FlashMessage, PageRequest, PageRoute
from stage5_ops.console.setting_rows import TIMES
from stage5_ops.console.translation import translated
from stage5_ops.console.zones import named_zone
from stage5_ops.system.pages.fields import FIELDS, GROUPS, form_values, label_of, submission_of


def form(visit: PageRequest) -> Response:
    """Show the form, perhaps with the fields of another task.

    It contains a requestId, so that sending it twice creates only one task.
    """
    given = {field.name: request.args[field.name] for field in FIELDS if request.args.get(field.name)}
    if request.args.get("from"):
        task_id = parse_path({"taskId": request.args["from"]})["taskId"]
        task = visit.context.service.get(task_id)
        if task is None:
            raise task_not_found(task_id)
        given = form_values(task_document(task)) | given | {"project": task.project}
    return _form(visit, given, f"console-{visit.context.ids.new()}", {})


def submit(visit: PageRequest) -> Response:
    """Submit the task, or show the form again with the errors beside the fields."""
    given = {field.name: request.form[field.name] for field in FIELDS if request.form.get(field.name)}
    visit.project = chosen_project(request.form) or visit.project
    request_id = request.form.get("requestId", "")
    times = {name: with_zone(given[name], named_zone(request.form)) for name in TIMES if name in given}
    submission, wrong = submission_of(given | times, request_id)
    if submission is None:
        return _form(visit, given, request_id, wrong, 422)
    try:
        (submitted,) = retry_once(lambda: visit.context.service.submit_all([submission], visit.by))
    except InvalidTask as error:
        return _form(visit, given, request_id, {"": str(error)}, 422)
    except Unavailable as error:
        # The form keeps its requestId, so that sending it again can't create a second task.
        wrong = {"unanswered": "yes"} if error.may_have_happened else {"": str(error)}
        return _form(visit, given, request_id, wrong, 503)
    if submitted.answer not in (Answer.OK, Answer.SAME):
        refused = REFUSED["submit", submitted.answer]
        return _form(visit, given, request_id, {"": submitted.reason or refused.detail}, refused.kind.status)
    warning = visit.context.placement_warning(submission) if submitted.answer is Answer.OK else None
    notes = visit.warnings(as_warnings(mistakes_of_task(submission)))
    if warning:
        return visit.then(
            f"/tasks/{submitted.task_id}",
            FlashMessage("submit.unplaced", "note", {"why": quote_code(translated(warning, visit.words))}),
            *notes,
        )
    return visit.then(f"/tasks/{submitted.task_id}", FlashMessage(f"submit.{submitted.answer}"), *notes)


def placement(visit: PageRequest) -> Response:
    """Return a warning if no live agent can run a task with this type and these labels."""
    asked = {"content": "true"} | {name: request.args.get(name, "") for name in ("type", "labels")}
    submission, _ = submission_of(asked, "")
    return visit.page("placement.html", warning=visit.context.placement_warning(submission) if submission else "")


def _form(
    visit: PageRequest, given: Mapping[str, str], request_id: str, wrong: Mapping[str, str], status: int = 200
) -> Response:
    try:
        agents = visit.overview()["agents"]
    except DtsError:
        # Without a list, the type can be typed.
        agents = []
    types = {type_ for agent in agents if agent["state"] != "gone" for type_ in agent.get("types") or ()}
    return visit.page(
        "submit.html",
        status,
        given=given,
        project=given.get("project") or visit.project or DEFAULT_PROJECT,
        requestId=request_id,
        wrong=wrong,
        focus=next((field.name for field in FIELDS if field.name in wrong), "content"),
        fields=FIELDS,
        groups=GROUPS,
        label=label_of,
        types=sorted(types | {given["type"]} if given.get("type") else types),
    )


PAGES = [
    PageRoute("GET", "/tasks/new", role_of(StoreService.submit_all), form),
    PageRoute("POST", "/tasks/new", role_of(StoreService.submit_all), submit, tall=True),
    PageRoute("GET", "/tasks/new/placement", role_of(StoreService.submit_all), placement),
]
