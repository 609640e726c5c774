"""Routes for agents: list, drain and resume."""

from common.service.store_service import StoreService
from stage4_api.api.handling import models
from stage4_api.api.handling.operation_routes import plain_route, route_for
from stage4_api.api.handling.problems import NOT_FOUND
from stage4_api.api.handling.routes import Context, Reply, Request, ResponseSpec


def list_agents(context: Context, _request: Request) -> Reply:
    """List all agents that ever ran here.

    `state` is live, drained, quarantined (it kept crashing), unready (the field `unready` says why) or gone.
    """
    return Reply({"agents": context.service.agents()})


drain_agent = plain_route(
    StoreService.drain,
    ResponseSpec("It gets no new tasks.", models.AgentShut),
    lambda _, agent: {"agent": agent, "drained": True},
    named="drainAgent",
    problems=(NOT_FOUND,),
)
resume_agent = plain_route(
    StoreService.resume,
    ResponseSpec("It gets new tasks again.", models.AgentShut),
    lambda _, agent: {"agent": agent, "drained": False},
    named="resumeAgent",
    problems=(NOT_FOUND,),
)
ROUTES = [
    route_for(StoreService.agents, list_agents, answers={200: ResponseSpec("The agents.", models.Agents)}),
    drain_agent,
    resume_agent,
]
