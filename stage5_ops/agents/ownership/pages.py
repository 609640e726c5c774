"""Loans in the console: offer a machine, accept an offer, and end a loan."""

from functools import partial

from flask import Response, request

from common.features.operations.declarations import role_of
from stage4_api.api.handling.requests import parse_path
from stage5_ops.agents.enrollment.operations import Enrollment
from stage5_ops.agents.ownership.operations import VERBS, MachineOwners, change_machine
from stage5_ops.agents.ownership.routes import project_or_problem
from stage5_ops.console.page_request import FlashMessage, PageRequest, PageRoute


def show_loans(visit: PageRequest) -> Response:
    """List the loans, with a form for the machines that the user can lend."""
    service = visit.context.service
    joined = [agent for agent in Enrollment.on(service).list_joined_agents() if not agent["revokedAt"]]
    own = [agent["agent"] for agent in joined if visit.may("admin", agent.get("project"))]
    return visit.page("loans.html", live=False, loans=MachineOwners.on(service).list_loans(), machines=own)


def change_loan(verb: str, visit: PageRequest) -> Response:
    """Offer, accept or end the loan that the form names."""
    agent, guest = parse_path({"agent": request.form.get("agent", "")})["agent"], request.form.get("guest", "").strip()
    guest = project_or_problem(change_machine(visit.context.service, verb, agent, guest, visit.by))
    return visit.then("/loans", FlashMessage(f"loans.done.{verb}", values={"agent": agent, "guest": guest}))


PAGES = [
    PageRoute("GET", "/loans", role_of(MachineOwners.list_loans), show_loans),
    *(
        PageRoute("POST", f"/loans/{verb}", role_of(VERBS[verb]), partial(change_loan, verb))
        for verb in ("share", "accept", "unshare")
    ),
]
