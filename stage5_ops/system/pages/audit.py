"""The audit log: who changed what, and who was refused. Only admins see it."""

from datetime import date, timedelta
from urllib.parse import urlencode

from flask import Response, request

from common.domain.errors import InvalidSchedule, InvalidTask
from common.features.audit.entry import REFUSED, AuditQuery
from common.features.operations.declarations import role_of
from common.features.schedules.timetable import to_utc, with_zone
from common.service.store_service import StoreService, all_operations
from stage4_api.api.handling.problems import BAD_QUERY, Problem
from stage5_ops.console.page_request import PageRequest, PageRoute
from stage5_ops.console.zones import named_zone
from stage5_ops.system.pages.audit_rows import ROUTINE, hides_routine, read_rows
from stage5_ops.system.pages.audit_sentences import known_verbs, sentences, verb_label

FIELDS = ("since", "until", "user", "verb", "id")
VERBS = (
    *dict.fromkeys(operation.verb for operation in all_operations().values() if operation.verb),
    "store.repair",
    REFUSED,
)
"""The verbs of all operations, that of `dts doctor`, and that of refusals."""


def show_audit(visit: PageRequest) -> Response:
    """Show a page of requests, newest first."""
    asked = {name: request.args.get(name, "").strip()[:128] for name in FIELDS}
    zone = named_zone(request.args) if asked["since"] or asked["until"] else ""
    since = _start_of(asked["since"], zone)
    until = _start_of(asked["until"], zone, later=1)
    query = AuditQuery(since, until, asked["user"], asked["verb"], asked["id"])
    try:
        rows, cursor = read_rows(visit.context.service, query, request.args.get("cursor", ""))
    except InvalidTask as error:
        raise Problem(BAD_QUERY, str(error)) from error
    given = {name: value for name, value in (asked | {"zone": zone}).items() if value}
    following = f"/audit?{urlencode({**given, 'cursor': cursor})}" if cursor else ""
    known = dict.fromkeys([*known_verbs(visit.words), *VERBS])
    verbs = [verb for verb in known if visit.several or visit.rights.limited or not verb.startswith("project.")]
    return visit.page(
        "audit.html",
        live=False,
        rows=rows,
        sentences=sentences,
        asked=asked,
        filtered=bool(given),
        verbs={verb: verb_label(verb, visit.words) for verb in verbs},
        following=following,
        routine=f"/audit?{urlencode({**given, 'verb': ROUTINE})}" if hides_routine(query) else "",
        page_zone=zone,
    )


def _start_of(day: str, zone: str, later: int = 0) -> str:
    """Return when a day begins in a time zone, or so many days later; '' if it is not a date."""
    try:
        return to_utc(with_zone(str(date.fromisoformat(day) + timedelta(days=later)), zone))
    except InvalidSchedule, ValueError, OverflowError:
        return ""


PAGES = [PageRoute("GET", "/audit", role_of(StoreService.audit_page), show_audit)]
