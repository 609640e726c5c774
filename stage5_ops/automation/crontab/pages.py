"""The form for a crontab. It imports only what its preview has shown."""

import re
from typing import cast
from zoneinfo import available_timezones

from flask import Response, request

from common.domain.errors import NeedsProject, Rejected, Unanswered, Unavailable
from common.features.operations.declarations import Document, role_of
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.service.store_service import StoreService
from common.text.decoding import trimmed
from stage5_ops.automation.crontab.preview import ANY_MACHINE, PastedCrontab, Preview, preview_import
from stage5_ops.console.caching_service import reset_deadline, stale
from stage5_ops.console.page_request import FlashMessage, PageRequest, PageRoute
from stage5_ops.console.translation import translated

PAGE = 1000


def show_form(visit: PageRequest) -> Response:
    """Show the empty form. Among several machines, the user must choose: cron lines use the files of theirs."""
    first, *others = _machines(visit) or [ANY_MACHINE]
    return _form(visit, PastedCrontab(machine="" if others else first))


def submit(visit: PageRequest) -> Response:
    """Show the preview, or import the lines if the user has confirmed this very preview."""
    pasted = _read_form()
    confirmed = request.form.get("confirmed")
    try:
        preview = _preview(visit, pasted)
        if confirmed == preview.digest and preview.writes:
            return _import(visit, pasted, preview)
    except NeedsProject:
        return _form(visit, pasted, 422, visit.words("crontab.choose-project", prefix=visit.prefix))
    except Rejected as error:
        return _form(visit, pasted, 422, str(error))
    except Unanswered, Unavailable:
        return _form(visit, pasted, 503, visit.words("crontab.unanswered"))
    if confirmed and preview.writes:
        return _form(visit, pasted, 409, visit.words("crontab.changed"), preview)
    return _form(visit, pasted, preview=preview)


def _read_form() -> PastedCrontab:
    form = request.form
    return PastedCrontab(
        text=re.sub(r"\r\n?", "\n", form.get("text", "")),
        timezone=trimmed(form.get("timezone", "")) or "UTC",
        machine=form.get("machine", ""),
        system={"system": True, "user": False}.get(form.get("format", "")),
        prefix=trimmed(form.get("prefix", "")),
        replace=bool(form.get("replace")),
        not_secret=trimmed(form.get("not_secret", "")),
    )


def _preview(visit: PageRequest, pasted: PastedCrontab) -> Preview:
    stored = _stored_schedules(visit)
    agents = visit.context.service.agents()
    projects = [visit.project] if visit.project else [name for name in visit.projects if visit.may("operator", name)]
    if old := stale():
        # A plan from an old list could overwrite a newer schedule.
        raise Unavailable(old.why)
    preview = preview_import(pasted, stored, agents, projects or [DEFAULT_PROJECT])
    # Planning does not count against the time in which the server must answer.
    reset_deadline()
    return preview


def _stored_schedules(visit: PageRequest) -> list[Document]:
    stored, cursor = visit.context.service.schedules(PAGE)
    while cursor:
        page, cursor = visit.context.service.schedules(PAGE, cursor)
        stored = [*stored, *page]
    return cast(list[Document], stored)


def _import(visit: PageRequest, pasted: PastedCrontab, preview: Preview) -> Response:
    answer = visit.context.service.put_schedules(preview.writes, visit.by)
    count = len(answer["schedules"])
    if not count:
        return _form(visit, pasted, 422, answer["problem"])
    if answer["problem"]:
        why = translated(answer["problem"], visit.words)
        return _form(visit, pasted, 422, visit.words("crontab.stopped", n=count, why=why), _preview(visit, pasted))
    messages = [FlashMessage("crontab.imported", values={"n": count})]
    if left_out := [str(line.number) for line in preview.lines if line.action == "refuse"]:
        messages.append(FlashMessage("crontab.left-out", "note", {"lines": ", ".join(left_out)}))
    return visit.then("/jobs", *messages)


def _machines(visit: PageRequest) -> list[str]:
    try:
        return sorted(agent["agent"] for agent in visit.context.service.agents())
    except Unavailable:
        # The form must still return the pasted text.
        return []


def _form(
    visit: PageRequest, pasted: PastedCrontab, status: int = 200, wrong: str = "", preview: Preview | None = None
) -> Response:
    return visit.page(
        "crontab.html",
        status,
        pasted=pasted,
        wrong=wrong,
        unknown=status == 503,
        preview=preview,
        machines=sorted({*_machines(visit), pasted.machine} - {"", ANY_MACHINE}),
        any_machine=ANY_MACHINE,
        zones=sorted(available_timezones()),
    )


PAGES = [
    PageRoute("GET", "/crontab", role_of(StoreService.put_schedules), show_form),
    PageRoute("POST", "/crontab", role_of(StoreService.put_schedules), submit, tall=True),
]
