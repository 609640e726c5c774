"""The page of the console on which an admin declares an agent lost."""

from flask import Response, request

from common.features.operations.declarations import retry_once, role_of
from common.text.phrases import phrase
from stage4_api.api.handling.problems import NOT_FOUND, Problem
from stage4_api.api.handling.requests import parse_path
from stage5_ops.agents.unreachable.documents import LostAgent, is_refused, task_count
from stage5_ops.agents.unreachable.operations import LostAgents
from stage5_ops.console.page_request import FlashMessage, PageRequest, PageRoute


def show_waiting(visit: PageRequest) -> Response:
    """Show the tasks that wait for an agent, and what declaring it lost would do."""
    agent = _agent(visit)
    found = _known(agent, LostAgents.on(visit.context.service).preview_agent_lost(agent))
    return visit.page("agent-lost.html", live=True, found=found)


def declare_lost(visit: PageRequest) -> Response:
    """Release the tasks that wait for an agent."""
    agent, service = _agent(visit), LostAgents.on(visit.context.service)
    spare = request.form.get("spare", "")[:128]
    found = _known(agent, retry_once(lambda: service.declare_agent_lost(agent, visit.by, spare)))
    if is_refused(found):
        return visit.then(f"/agents/{agent}/lost", FlashMessage("lost.refused", "note", {"agent": agent}))
    values = {"agent": agent, "n": str(task_count(found))}
    return visit.then(f"/agents/{agent}", FlashMessage("lost.earlier.done" if spare else "lost.done", values=values))


def _agent(visit: PageRequest) -> str:
    return parse_path({"agent": visit.path["agent"]})["agent"]


def _known(agent: str, found: LostAgent | None) -> LostAgent:
    if found is None:
        raise Problem(NOT_FOUND, phrase("page.no-agent", "there has never been an agent {}", repr(agent)))
    return found


PAGES = [
    PageRoute("GET", "/agents/<agent>/lost", role_of(LostAgents.preview_agent_lost), show_waiting),
    PageRoute("POST", "/agents/<agent>/lost", role_of(LostAgents.declare_agent_lost), declare_lost),
]
