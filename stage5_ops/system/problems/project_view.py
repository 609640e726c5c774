"""What the people of some projects see of the problems, and of the overview of the system."""

from collections.abc import Collection, Iterator
from dataclasses import replace

from common.domain.query import Query
from common.domain.status import Status
from common.features.queries.overview import Cluster, Overview
from common.features.stage5.teams.projects import DEFAULT_PROJECT, Ownership, project_of_name
from common.features.stage5.teams.store import read_ownerships, read_projects
from common.service.store_service import StoreService
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.base.overview import FullOverview, full_cluster
from stage5_ops.base.problems import Problem, ProblemList, split_id
from stage5_ops.base.problems import ProblemKind as Kind
from stage5_ops.system.problems.finding import overload

FOR_ALL = {
    Kind.ON_HOLD: phrase("team.hold", "The server is on hold after a restore, and starts no task or schedule."),
    Kind.NO_LEADER: phrase("found.leader", "No scheduler is leading, so tasks are accepted but not started."),
    Kind.SERVER_DOWN: phrase("team.server", "A part of the server does not answer, so tasks may not start."),
    Kind.OVERLOADED: overload.SUMMARY,
    Kind.STEPS_STUCK: phrase("team.steps", "The server does not start some steps of workflows."),
    Kind.CHECK_FAILING: phrase("team.check", "The server can't check for all problems, so some may go unnoticed."),
}
"""The problems of the server that concern every project."""


def without_details(problem: Problem) -> Problem:
    """Return a problem of the server as a project may see it. The caller leaves out the work of other projects."""
    advice = phrase("team.server-do", "Only an admin of the server can repair this. Ask one to run `dts status`.")
    summary = FOR_ALL.get(problem.kind, FOR_ALL[Kind.SERVER_DOWN])
    return replace(problem, subject="", summary=summary, advice=advice, page="")


def problems_of(store: TaskStore, found: ProblemList, scope: Collection[str] | None) -> ProblemList:
    """Return the part of the list that these projects may see; all of it for None. Raises Unavailable."""
    if scope is None:
        return found
    projects = read_projects(store.redis, store.keys)

    def visible() -> Iterator[Problem]:
        for problem in found.problems:
            if problem.project in scope:
                yield problem
            elif not problem.project and problem.kind in FOR_ALL:
                jobs = [name for name in problem.jobs if project_of_name(name, projects) in scope]
                schedules = [name for name in problem.schedules if project_of_name(name, projects) in scope]
                yield replace(without_details(problem), runs=(), jobs=jobs, schedules=schedules, silenced_until="")

    unheard = [name for name in sorted(scope) if name in projects and not (found.has_receiver or projects[name].notify)]
    return ProblemList(
        list({problem.id: problem for problem in visible()}.values()),
        found.checked_at,
        has_receiver=not unheard,
        silences=[silence for silence in found.silences if split_id(silence["problemId"])[0] in scope],
        without_receiver=[name for name in unheard if name != DEFAULT_PROJECT],
    )


def project_overview(service: StoreService, store: TaskStore, cluster: Cluster, scope: Collection[str]) -> Overview:
    """Return the overview for some projects. It is built from nothing, so a new part of the whole is not in it."""
    state, machines, hold = full_cluster(lambda: cluster)(), read_ownerships(store.redis, store.keys), store.hold()
    loads = {
        name: load
        for name, load in (state.get("loads") or {}).items()
        if machines.get(name, Ownership()).owner in scope
    }
    seen = FullOverview(
        counts=service.counts(),
        failed=service.count(Query((Status.FAILED,), since=int(store.now()) - 3600))[0],
        agents=[{**agent, "load": loads.get(agent["agent"])} for agent in service.agents()],
        leader={"scheduler": "", "epoch": 0} if state["leader"] else None,
        hold={**hold.document(), "because": ""} if hold else None,
        manager="",
        waits=0.0,
        unplaceable=None,
        refused={},
        unreachable=[],
        calendars=[],
        schedulers=None,
        managers=None,
        apis=None,
        traffic=None,
        letters=None,
        health=[],
    )
    if "problems" in state:
        seen["problems"] = problems_of(store, ProblemList.of(state["problems"]), scope).document()
    return seen
