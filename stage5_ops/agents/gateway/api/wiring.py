"""Adds the endpoints of joined agents to a task-api. Internal."""

from collections.abc import Callable

from common.process.settings import Settings
from stage4_api.api.app import Api
from stage5_ops.agents.gateway.api.credentials import MOST_WAITING, KnownCredentials
from stage5_ops.agents.gateway.api.limits import FILES_FOR_AGENT, LANES, AgentLimits, room_for_agents
from stage5_ops.agents.gateway.api.middleware import AgentApi, AgentApiParts
from stage5_ops.agents.gateway.api.polls import LongPolls
from stage5_ops.agents.gateway.endpoints import Endpoints
from stage5_ops.agents.gateway.operations import Gateway


def add_agent_api(app: Api, settings: Settings, measured: Callable[[str, int, float | None], object]) -> LongPolls:
    """Call it before the server is created. Returns a service that must run beside it.

    For `measured` see AgentApiParts.
    """
    service, clock, agents = app.context.service, app.context.clock, room_for_agents()
    gateway = Gateway.on(service)
    polls = LongPolls(gateway.agent_wakeups, clock, agents)
    endpoints, credentials = (
        Endpoints(service, settings.joined_lease),
        KnownCredentials(gateway.check_credentials, clock),
    )
    parts = AgentApiParts(endpoints, credentials, AgentLimits(clock), polls, app.refusals.add, measured)
    app.wsgi_app = AgentApi(app.wsgi_app, parts, behind_proxy=settings.api_behind_proxy)  # type: ignore[method-assign]
    app.followers.append(polls)
    # Threads start only when they are needed. With these, agents never take one that people could have had.
    app.more_threads += MOST_WAITING + sum(lane.of_all for lane in LANES)
    app.more_connections += agents * FILES_FOR_AGENT
    return polls
