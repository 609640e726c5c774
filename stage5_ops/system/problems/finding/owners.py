"""Whose each problem is, and the advice for a project that can't repair it."""

from dataclasses import replace

from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.text.phrases import phrase
from stage5_ops.base.problems import AGENT_KINDS, Problem
from stage5_ops.base.problems import ProblemKind as Kind
from stage5_ops.system.problems.finding.survey import Survey, in_project

_OF_WORK = frozenset({
    *AGENT_KINDS, Kind.QUEUE_STALLED, Kind.SCHEDULE_BROKEN, Kind.SCHEDULE_STUCK, Kind.FOLLOWER_STUCK, Kind.RUN_LATE,
    Kind.FILES_LOST, Kind.NOTIFICATIONS_FAILING, Kind.HOOK_FAILING, Kind.CALENDAR_EXPIRES, Kind.RESULTS_WITHHELD,
    Kind.PARAMETER_EMPTY, Kind.DAY_SKIPPED,
})  # fmt: skip
"""A new kind belongs to the server until it is listed here."""
_ADVICE = {
    "queue-stalled": phrase(
        "team.stalled-do", "Read the logs of those agents, then restart them. If it lasts, ask an admin of the server."
    ),
    "schedule-broken": phrase(
        "team.overdue-do",
        "If the project has reached its quota maxWaiting, cancel waiting tasks. Otherwise ask an admin of the server.",
    ),
    "files-lost": phrase("team.files-do", "Send the files again with `dts apply`, and tell an admin of the server."),
}
"""By the id of a problem whose usual advice needs the server's log or settings."""


def is_of_server(kind: Kind, subject: str, project: str) -> bool:
    """Return whether a problem belongs to the server, although the checks of `project` have found it."""
    match kind:
        case Kind.DISK_FULL:
            return subject.startswith("server:")
        case Kind.SERVICE_FAILING:
            return not subject.startswith("agent:")
        case Kind.SECRET_UNUSABLE:
            return not subject
        case Kind.TOKEN_EXPIRES:
            return project == DEFAULT_PROJECT
    return kind not in _OF_WORK


def for_project(survey: Survey, problem: Problem) -> Problem | None:
    """Return a problem as the survey's project gets it. A borrowed machine matters only while work waits for it."""
    advice = problem.advice
    if problem.kind in AGENT_KINDS and survey.project in (machine := survey.machine(problem.subject)).guests:
        if not (problem.runs or problem.schedules):
            return None
        if problem.page == f"/agents/{problem.subject}/lost":
            text = "The agent is lent by the project {}. If the tasks are dead, its admin can run `dts agent lost {}`."
            advice = phrase("team.lent-lost", text, machine.owner, problem.subject)
            problem = replace(problem, page="/agents")
        # A machine that is full of the project's own tasks has the page of such a task.
        elif problem.kind is not Kind.AGENT_FULL or not problem.page:
            text = "The agent is lent by the project {}. Ask its admin, or add your own agent: `{}`."
            advice = phrase("team.lent-do", text, machine.owner, in_project("dts agent token", survey.project))
            problem = replace(problem, page="/agents")
    elif survey.project != DEFAULT_PROJECT:
        advice = _ADVICE.get(problem.id, advice)
        if problem.kind is Kind.SERVICE_FAILING:
            advice = phrase("team.service-do", "Read the agent's log. If you find no cause there, restart the agent.")
    return replace(problem, advice=advice, project=survey.project)


def with_work_of(problem: Problem, other: Problem) -> Problem:
    """Return a problem of the server with the work that it holds up in one more project."""
    return replace(
        problem,
        runs=tuple(dict.fromkeys((*problem.runs, *other.runs))),
        schedules=tuple(dict.fromkeys((*problem.schedules, *other.schedules))),
        jobs=tuple(dict.fromkeys((*problem.jobs, *other.jobs))),
    )
