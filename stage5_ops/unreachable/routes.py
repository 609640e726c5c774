"""Declaring an agent lost, in the REST API. Internal."""

from common.service.operations import Document
from stage4_api.api.operation_routes import plain_route
from stage4_api.api.problems import AGENT_CONNECTED, NOT_FOUND, Problem
from stage4_api.api.routes import ApiModel, ResponseSpec
from stage5_ops.unreachable.operations import LostAgents
from stage5_ops.unreachable.texts import still_connected


class WaitingTask(ApiModel):
    """A running task with `onAgentLost: wait`."""

    task_id: str
    name: str
    started_at: str
    unreachable_since: str | None
    wait_until: str
    cancel_requested: bool


class LostAgent(ApiModel):
    """An agent and the tasks that wait for it. `declared` says whether this request has released any."""

    agent: str
    connected: bool
    declared: bool
    tasks: list[WaitingTask]


def _declared(result: Document, agent: str) -> Document:
    if result["connected"]:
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
        problems=(NOT_FOUND, AGENT_CONNECTED),
    ),
]
