"""Gifts and loans of machines in the REST API."""

from collections.abc import Callable

from pydantic import Field

from common.domain.status import Answer
from common.features.operations.declarations import operation_of
from stage4_api.api.handling.operation_routes import plain_route, route_for
from stage4_api.api.handling.problems import INVALID_BODY, MACHINE_REFUSED, NOT_FOUND, Problem
from stage4_api.api.handling.requests import ClientCondition, json_body
from stage4_api.api.handling.routes import ApiModel, Context, Reply, Request, ResponseSpec, Route
from stage5_ops.agents.enrollment.models import AGENT_ID
from stage5_ops.agents.ownership.operations import Changed, Loan, MachineOwners, change_machine


class LoanList(ApiModel):
    """The loans and offers, sorted by machine and guest."""

    loans: list[Loan]


class MachineTarget(ApiModel):
    """The project that gets a machine."""

    project: str = Field(min_length=1)


class LoanChoice(ApiModel):
    """The guest of a loan. You can leave it out if only one is possible."""

    project: ClientCondition = ""


class ChangedMachine(ApiModel):
    """A machine, and its new owner or the guest of the loan."""

    agent: str
    project: str
    warnings: list[str]


def project_or_problem(changed: Changed) -> str:
    """Return the new owner or the guest. Raises Problem for a refusal."""
    if changed.refusal:
        raise Problem(NOT_FOUND if changed.answer is Answer.NOT_FOUND else MACHINE_REFUSED, changed.refusal)
    return changed.project


def machine_route(operation: Callable[..., Changed], body: type[ApiModel]) -> Route:
    """Return the route of an operation like `share_agent`."""
    verb = operation.__name__.removesuffix("_agent")

    def handle(context: Context, request: Request) -> Reply:
        agent = request.path["agent"]
        changed = change_machine(context.service, verb, agent, request.body.project, request.actor)
        return Reply({"agent": agent, "project": project_or_problem(changed), "warnings": list(changed.warnings)})

    return route_for(
        operation,
        handle,
        {200: ResponseSpec("It is changed.", ChangedMachine)},
        body=json_body(body, 4096, optional=body is LoanChoice),
        problems=(INVALID_BODY, MACHINE_REFUSED, NOT_FOUND),
        ids={"agent": (AGENT_ID, "joined agent")},
        named=f"{verb}Agent",
        about=operation_of(operation).about,
    )


ROUTES = [
    plain_route(
        MachineOwners.list_loans, ResponseSpec("The loans.", LoanList), lambda loans, _: {"loans": loans}, tag="agents"
    ),
    machine_route(MachineOwners.share_agent, MachineTarget),
    machine_route(MachineOwners.accept_agent, LoanChoice),
    machine_route(MachineOwners.unshare_agent, LoanChoice),
]
