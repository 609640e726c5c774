"""Joined agents in the console: add a machine, change its labels, and revoke join tokens and agents."""

from collections.abc import Mapping
from dataclasses import replace

from flask import Response, request
from pydantic import ValidationError

from common.domain.errors import Rejected
from common.domain.rights import EVERYWHERE
from common.domain.status import Answer
from common.features.operations.declarations import retry_once, role_of
from common.process.release import release
from common.text.pairs import parse_labels
from common.text.phrases import phrase
from stage4_api.api.handling.problems import LABELS_REFUSED, NOT_FOUND, Problem
from stage4_api.api.handling.requests import chosen_project, parse_path
from stage5_ops.agents.enrollment.install_source import UNKNOWN, install_source, recorded_origin
from stage5_ops.agents.enrollment.join_command import choose_url, join_command, ssh_host, url_problem
from stage5_ops.agents.enrollment.models import MAX_USES, LabelChange, NewJoinToken
from stage5_ops.agents.enrollment.operations import (
    Enrollment,
    LabelsRefused,
    TooManyTokens,
    issue,
    labels_for_reuse,
    loans_of,
    relabel,
)
from stage5_ops.base.image import RUN_AGENT, in_image
from stage5_ops.console.merging import CHANGED_MEANWHILE, merge, seen_texts
from stage5_ops.console.page_request import FlashMessage, PageRequest, PageRoute
from stage5_ops.console.security import origin

LIFETIMES = {"hour": 3600, "day": 86_400, "week": 604_800}
_EMPTY = {"labels": "", "lifetime": "hour", "uses": "1", "reuse": ""}


def show_form(visit: PageRequest) -> Response:
    """Show the form for a new machine, and the join tokens. With `?reuse=ID` it has the labels of that agent."""
    name = request.args.get("reuse", "")
    pairs = _format_labels(labels_for_reuse(visit.context.service, name)) if name else ""
    return _page(visit, 200, _EMPTY | {"reuse": name[:64], "labels": pairs}, "")


def create_token(visit: PageRequest) -> Response:
    """Show the join command. Its secret is only in this response: never in a redirect, a cookie or a cache."""
    form = {field: request.form.get(field, "").strip() for field in _EMPTY}
    form["project"] = chosen_project(request.form) or visit.project
    asked = _read(form)
    if isinstance(asked, str):
        return _page(visit, 422, form, f"join.bad.{asked}")
    try:
        created = issue(replace(visit, project=form["project"]).context.service, asked, visit.by)
    except TooManyTokens:
        return _page(visit, 409, form, "join.full")
    except Rejected as error:
        return _page(visit, 422, form | {"refusal": str(error)}, "")
    url = choose_url(origin(), created["url"] or "")
    command = join_command(url, created["token"], created["reuse"])
    # The admin of a project learns nothing about the server's files.
    source = install_source(recorded_origin(), ssh_host(url)) if visit.may("admin", EVERYWHERE) else UNKNOWN
    values = {"created": created, "command": command, "source": source, "version": release()}
    values["container_command"] = f"{RUN_AGENT} {command}" if in_image() else ""
    return visit.page("join-command.html", 201, live=False, problem=url_problem(url), **values)


def revoke_token(visit: PageRequest) -> Response:
    """Revoke a join token."""
    token_id = request.form.get("id", "")[:64]
    answer = retry_once(lambda: Enrollment.on(visit.context.service).revoke_join_token(token_id, visit.by))
    gone = answer is Answer.NOT_FOUND
    message = FlashMessage("join.token-gone", "note") if gone else FlashMessage("join.token-revoked")
    return visit.then("/join", message)


def ask_to_revoke_agent(visit: PageRequest) -> Response:
    """Show what revoking an agent would do, from a dry run."""
    agent = parse_path({"agent": visit.path["agent"]})["agent"]
    result = Enrollment.on(visit.context.service).preview_revoke_agent(agent)
    if result["answer"] == Answer.NOT_FOUND:
        raise _not_joined(agent)
    if result["answer"] == Answer.SAME:
        return visit.then(f"/agents/{agent}", FlashMessage("join.agent-revoked", "note", {"agent": agent}))
    return visit.page("agent-revocation.html", live=False, revoked=result["revoked"])


def revoke_agent(visit: PageRequest) -> Response:
    """Revoke a joined agent."""
    agent = parse_path({"agent": visit.path["agent"]})["agent"]
    result = retry_once(lambda: Enrollment.on(visit.context.service).revoke_agent(agent, visit.by))
    if result["answer"] == Answer.NOT_FOUND:
        raise _not_joined(agent)
    return visit.then(f"/agents/{agent}", FlashMessage("join.agent-revoked", values={"agent": agent}))


def show_labels(visit: PageRequest) -> Response:
    """Show the form for the labels of a joined agent."""
    agent = parse_path({"agent": visit.path["agent"]})["agent"]
    labels = _labels_of(visit, agent)
    return visit.page("labels.html", live=False, agent=agent, labels=_format_labels(labels), seen=labels)


def change_labels(visit: PageRequest) -> Response:
    """Store only what was edited in the form, so that it does not undo a change by somebody else."""
    agent = parse_path({"agent": visit.path["agent"]})["agent"]
    seen, typed = seen_texts(), request.form.get("labels", "")
    current = _labels_of(visit, agent)
    try:
        merged = merge(seen, _parse_labels(typed), current)
        wanted = merged.fields
        change = LabelChange(labels=dict(wanted.items() - current.items()), remove=sorted(current.keys() - wanted))
    except ValueError:
        return visit.page("labels.html", 422, live=False, agent=agent, labels=typed, seen=seen, wrong=True)
    if merged.conflicts:
        shown = {"labels": _format_labels(wanted), "seen": current, "merge": merged}
        return visit.page("labels.html", CHANGED_MEANWHILE, live=False, agent=agent, **shown)
    lent = any(loan["agent"] == agent and loan["accepted"] for loan in loans_of(visit.context.service))
    try:
        if relabel(visit.context.service, agent, change, visit.by) is None:
            raise _not_joined(agent)
    except LabelsRefused as error:
        raise Problem(LABELS_REFUSED, error.args[0]) from None
    done = "join.relabelled-lent" if lent and change.labels else "join.relabelled"
    return visit.then(f"/agents/{agent}", FlashMessage(done, values={"agent": agent}), *merged.messages)


def _not_joined(agent: str) -> Problem:
    return Problem(NOT_FOUND, phrase("page.not-joined", "no agent has joined as {}", repr(agent)))


def _labels_of(visit: PageRequest, name: str) -> Mapping[str, str]:
    """Return the labels of a joined agent. Raises Problem if there is none."""
    for agent in Enrollment.on(visit.context.service).list_joined_agents():
        if agent["agent"] == name:
            return agent["labels"]
    raise _not_joined(name)


def _format_labels(labels: Mapping[str, str]) -> str:
    return ", ".join(f"{label}={value}" for label, value in sorted(labels.items()))


def _parse_labels(text: str) -> dict[str, str]:
    pairs = parse_labels(text)
    labels = {name: value for name, sign, value in pairs if sign}
    if len(labels) != len(pairs):
        raise ValueError("a label has no value, or is given twice")
    return labels


def _read(form: Mapping[str, str]) -> NewJoinToken | str:
    """Return what the form asks for, or the name of its first invalid field."""
    try:
        labels = _parse_labels(form["labels"])
    except ValueError:
        return "labels"
    seconds = LIFETIMES.get(form["lifetime"], 0)
    uses = int(form["uses"]) if form["uses"].isdecimal() and len(form["uses"]) < 10 else 0
    try:
        return NewJoinToken(labels=labels, seconds=seconds, uses=uses, reuse=form["reuse"] or None)
    except ValidationError as error:
        return str(next(iter(error.errors()[0]["loc"]), "uses"))


def _page(visit: PageRequest, status: int, form: Mapping[str, str], wrong: str) -> Response:
    tokens = Enrollment.on(visit.context.service).list_join_tokens()[::-1]
    values = {"tokens": tokens, "form": form, "wrong": wrong, "lifetimes": LIFETIMES, "max_uses": MAX_USES}
    values["in_image"] = in_image()
    return visit.page("join.html", status, live=False, is_local=url_problem(origin()) == "loopback", **values)


PAGES = [
    PageRoute("GET", "/join", role_of(Enrollment.list_join_tokens), show_form),
    PageRoute("POST", "/join", role_of(Enrollment.create_join_token), create_token),
    PageRoute("POST", "/join/revoke", role_of(Enrollment.revoke_join_token), revoke_token),
    PageRoute("GET", "/agents/<agent>/revoke", role_of(Enrollment.preview_revoke_agent), ask_to_revoke_agent),
    PageRoute("POST", "/agents/<agent>/revoke", role_of(Enrollment.revoke_agent), revoke_agent),
    PageRoute("GET", "/agents/<agent>/labels", role_of(Enrollment.label_agent), show_labels),
    PageRoute("POST", "/agents/<agent>/labels", role_of(Enrollment.label_agent), change_labels),
]
