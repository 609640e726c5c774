"""The processes whose background services keep failing, whatever the cause is."""

from collections.abc import Iterator, Mapping, Sequence

from common.contracts import MemberInfo, Registry
from common.domain.errors import Unavailable
from common.text.formatting import json_object
from common.text.phrases import phrase
from stage5_ops.base.failing_services import GROUP, FailingService
from stage5_ops.base.problems import Problem
from stage5_ops.base.problems import ProblemKind as Kind
from stage5_ops.system.problems.finding.fleet import Fleet
from stage5_ops.system.problems.finding.store import SurveyStore
from stage5_ops.system.problems.finding.survey import Survey, listed, sentences

OUTAGES = (Kind.ON_HOLD, Kind.ARCHIVE_FAILING)
"""The ids of the problems during which services wait, beside those of servers that are down."""
EFFECTS = {
    "assigner": Kind.QUEUE_STALLED,
    "schedules": Kind.SCHEDULE_BROKEN,
    "steps": Kind.STEPS_STUCK,
    "archiver": Kind.ARCHIVE_BEHIND,
}
"""The problem that follows from a service's failure, and needs no message of its own then."""
ECHO = 30.0
"""For so many seconds after an outage of the server, the last renewal of an agent may still report that outage."""


def failing(survey: Survey, fleet: Fleet, registry: Registry | None) -> Iterator[Problem]:
    """Yield one problem for each such process. Run it after the other checks, which may explain the failures."""
    reports: dict[str, MemberInfo] = {
        f"agent:{name}": {"host": agent.host, **json_object(agent.failing)}
        for name, agent in fleet.agents.items()
        if agent.failing and survey.machine(name).owner == survey.project
    }
    echoing = set(reports) if reports and _follows_outage(survey) else set()
    try:
        reports |= _registered(survey, registry)
    except Unavailable:
        yield from (problem for problem in survey.known.values() if problem.kind is Kind.SERVICE_FAILING)
    for process, report in reports.items():
        services = list(map(FailingService.model_validate, report.get("services", ())))
        if process in echoing:
            services = [service for service in services if service.unexpected]
        if unexplained := [service for service in services if not _is_explained(survey, process, service)]:
            for service in unexplained:
                if (effect := EFFECTS.get(service.name)) and not survey.reported(effect):
                    survey.found.pop(effect, None)
            yield _problem(process, report["host"], unexplained)
        else:
            yield from survey.reported(Kind.SERVICE_FAILING, process)


def _follows_outage(survey: Survey) -> bool:
    return abs(survey.now - SurveyStore(survey.store).outage_ended_at()) < ECHO


def _registered(survey: Survey, registry: Registry | None) -> Mapping[str, MemberInfo]:
    if registry and survey.cluster["schedulers"] is None:
        # A request would block until its time limit.
        raise Unavailable("the registry does not answer")
    return registry.members(GROUP) if registry else {}


def _is_explained(survey: Survey, process: str, service: FailingService) -> bool:
    role, _, name = process.partition(":")
    if role == "agent" and f"{Kind.AGENT_UNREADY}:{name}" in survey.found:
        return True
    if service.unexpected:
        return any(service.error in problem.summary for problem in survey.found.values() if problem.id in OUTAGES)
    return any(problem.id in OUTAGES or problem.kind is Kind.SERVER_DOWN for problem in survey.found.values())


def _problem(process: str, host: str, services: Sequence[FailingService]) -> Problem:
    first, *others = sorted(services, key=lambda service: not service.unexpected)
    where = process.replace(":", " ", 1)
    summary: str
    if first.error:
        summary = phrase("found.service", "The service '{}' of {} keeps failing: {}.", first.name, where, first.error)
    else:
        summary = phrase("found.service-hangs", "The service '{}' of {} hangs.", first.name, where)
    if others:
        names = listed([service.name for service in others])
        summary = sentences(summary, phrase("found.services", "Further services that fail there: {}.", names))
    text = (
        "The log of dts on the machine {} has the details, and `dts doctor` finds damaged data. The service "
        "continues when the cause is gone. If you find none, restart dts there."
    )
    return Problem(Kind.SERVICE_FAILING, process, summary, phrase("found.service-do", text, host), page="/system")
