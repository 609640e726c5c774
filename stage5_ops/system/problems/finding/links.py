"""The schedulers and task-managers that have lost a server which still answers others."""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace

from common.contracts import Registry
from common.domain.errors import Unavailable
from common.startup.link_reports import LinkReports
from common.text.phrases import phrase
from stage5_ops.base.problems import Problem
from stage5_ops.base.problems import ProblemKind as Kind
from stage5_ops.system.problems.finding.survey import Survey, listed, sentences

_ADVICE = phrase(
    "found.link-do",
    "If the server refuses dts, remove that cause. Otherwise check the network and the firewall between them. "
    "The process continues when the link is back.",
)


def excuse_kafka(survey: Survey, registry: Registry | None) -> list[Problem]:
    """Withdraw the problems of Kafka if only this task-manager has lost it. Run it after the checks that find them."""
    blamed = _problems_of_kafka(survey)
    managers = _read_reports(survey, registry, "manager") if blamed else None
    own_name = survey.settings.manager
    if managers and own_name in managers.lost_servers() and managers.has_healthy_peer(own_name):
        for problem_id in blamed:
            del survey.found[problem_id]
    return []


def lost_links(survey: Survey, registry: Registry | None) -> Iterator[Problem]:
    """Yield one problem for each such process. Run it after the check of services, whose failures it explains."""
    for role in ("scheduler", "manager"):
        reports = _read_reports(survey, registry, role)
        processes = reports.lost_servers() if reports else {}
        for name, errors in processes.items():
            # Redis comes first, and matters most.
            server, error = next(iter(errors.items()))
            is_explained = server == "Kafka" and _problems_of_kafka(survey)
            if not is_explained:
                summary = phrase("found.link", "The {} {} can't reach {}: {}.", role, name, server, error.rstrip("."))
                yield Problem(Kind.SERVICE_FAILING, f"{role}:{name}", summary, _ADVICE, page="/system")
        if role == "scheduler":
            yield from _explain_missing_leader(survey, processes)


def _read_reports(survey: Survey, registry: Registry | None, role: str) -> LinkReports | None:
    """Returns None if no process checks its links, or if the registry does not answer."""
    settings = survey.settings
    has_checks = settings.zookeeper or settings.registry or settings.kafka
    if registry and has_checks and survey.cluster["schedulers"] is not None:
        with suppress(Unavailable):
            return LinkReports(registry, role)
    return None


def _problems_of_kafka(survey: Survey) -> list[str]:
    """Return the ids of the found problems that blame Kafka itself."""
    possible = [f"{kind}:Kafka" for kind in (Kind.SERVER_DOWN, Kind.REDUNDANCY_LOST)]
    return [problem_id for problem_id in possible if problem_id in survey.found]


def _explain_missing_leader(survey: Survey, schedulers: Mapping[str, Mapping[str, str]]) -> Iterator[Problem]:
    no_leader = survey.found.get(Kind.NO_LEADER)
    without_redis = [name for name, errors in schedulers.items() if "Redis" in errors]
    if no_leader and without_redis:
        cause = phrase("found.leader-link", "Schedulers that can't reach Redis: {}.", listed(without_redis))
        yield replace(no_leader, summary=sentences(no_leader.summary, cause), advice=_ADVICE)
