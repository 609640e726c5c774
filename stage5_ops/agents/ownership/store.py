"""Machines: changes who owns a machine, and who has borrowed it."""

from typing import Literal

from common.domain.errors import Rejected
from common.domain.status import Answer
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.features.workflows.left_out import joined_agents
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.base.project_refusals import unknown_project

MAX_LOANS = 100
"""To how many projects one machine can be offered."""
Change = Literal["give", "check", "offer", "accept", "end"]


class Machines:
    """Thread-safe; raises Unavailable and Unanswered. Every change can be repeated."""

    def __init__(self, store: TaskStore) -> None:
        self._store, self._scripts = store, Scripts(store.redis, store.keys, f"{__package__}.scripts")

    def change(self, agent: str, change: Change, project: str, by: str) -> Answer:
        """Return OK, SAME or NOT_FOUND, as change_ownership.lua does. Raises Rejected for its other answers."""
        keys = self._store.keys
        used = [keys.agent_projects, keys.projects, keys.joined_agents, keys.agent_credentials, keys.known_agents]
        answer = self._scripts.call(
            "change_ownership", by, [*used, keys.in_flight_tasks(agent)], [agent, change, project, MAX_LOANS]
        )
        if refusal := _refusals(agent, project).get(answer):
            raise Rejected(refusal)
        return Answer(answer)

    def give(self, agent: str, project: str, by: str) -> None:
        """Give a machine to a project, and end its loans. Raises Rejected."""
        if self.change(agent, "give", project, by) is Answer.NOT_FOUND:
            raise Rejected(unknown_machine(agent))

    def why_not_given(self, agent: str) -> str:
        """Return why a machine can't be given to another project now; '' if it can."""
        try:
            return "" if self.change(agent, "check", DEFAULT_PROJECT, "").done else unknown_machine(agent)
        except Rejected as error:
            return str(error)

    def owned_by(self, project: str) -> list[str]:
        """Return the joined machines of a project that are not revoked."""
        machines, joined = self._store.ownerships(), joined_agents(self._store.redis, self._store.keys)
        return [agent.agent_id for agent in joined if machines[agent.agent_id].owner == project]

    def forget_project(self, project: str) -> None:
        """End the loans to a removed project, and give the names of its revoked machines to `default`."""
        working = self.owned_by(project)
        for agent, machine in self._store.ownerships().items():
            if project in machine.guests + machine.offered:
                self.change(agent, "end", project, "")
            elif machine.owner == project and agent not in working:
                self.change(agent, "give", DEFAULT_PROJECT, "")


def unknown_machine(agent: str) -> str:
    """Return the refusal of a machine that does not exist, or is foreign."""
    return phrase("machine.unknown", "there is no joined agent {}; `dts agent list` shows them", repr(agent))


def no_guests(agent: str) -> str:
    """Return why guests' tasks don't start on a machine."""
    return f"{agent} accepts no guests: it needs bubblewrap and the newest dts, without DTS_UNTRUSTED=refuse"


def _refusals(agent: str, project: str) -> dict[str, str]:
    return {
        "NO_PROJECT": unknown_project(project).args[0],
        "DIRECT": phrase(
            "machine.direct",
            "{0} is a direct agent, whose tasks can reach the data of all projects. "
            "Stop it, and let the machine join with `dts agent token --reuse {0}`",
            agent,
        ),
        "LOCAL": phrase(
            "machine.local",
            "{0} is the server's own agent, whose tasks can reach its keys. "
            "You can lend it, because guests run in a sandbox: `dts agent share {0} --with PROJECT`",
            agent,
        ),
        "BUSY": phrase(
            "machine.busy",
            "{0} has tasks, which its new owner could read. Run `dts agent drain {0}`, try again when they "
            "have ended, and then run `dts agent resume {0}`",
            agent,
        ),
        "REVOKED": phrase("machine.revoked", "{} is revoked, so it can't be lent", agent),
        "OWNER": phrase("machine.owner", "{} belongs to {} already; name another project", agent, project),
        "FULL": phrase("machine.full", "a machine can have {} loans; end one with `dts agent unshare`", MAX_LOANS),
    }
