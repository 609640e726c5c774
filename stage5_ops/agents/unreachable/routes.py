"""Declaring an agent lost, in the REST API."""

from pydantic import BaseModel, ConfigDict, Field

from stage4_api.api.handling.operation_routes import plain_route
from stage4_api.api.handling.problems import AGENT_CONNECTED, NOT_FOUND, Problem
from stage4_api.api.handling.requests import Condition
from stage4_api.api.handling.routes import ResponseSpec
from stage5_ops.agents.unreachable.documents import LostAgent, is_refused
from stage5_ops.agents.unreachable.operations import LostAgents
from stage5_ops.agents.unreachable.texts import still_connected


class DeclareLost(BaseModel):
    """Parameters for declaring an agent lost."""

    model_config = ConfigDict(extra="forbid", frozen=True, defer_build=True)

    spare: Condition = Field(
        "", max_length=128, description="the `boot` of the preview: release only tasks of other boots"
    )


def _declared(result: LostAgent, agent: str) -> LostAgent:
    if is_refused(result):
        raise Problem(AGENT_CONNECTED, still_connected(agent))
    return result


ROUTES = [
    plain_route(
        LostAgents.preview_agent_lost,
        ResponseSpec("The tasks that would be released.", LostAgent),
        problems=(NOT_FOUND,),
    ),
    plain_route(
        LostAgents.declare_agent_lost,
        ResponseSpec("The tasks that are released.", LostAgent),
        _declared,
        query=DeclareLost,
        problems=(NOT_FOUND, AGENT_CONNECTED),
    ),
]
