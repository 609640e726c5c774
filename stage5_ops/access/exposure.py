"""Tells admins where the tasks of operators can reach more than their role allows (DTS_UNTRUSTED=run). Internal."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any, NamedTuple, Protocol, TypedDict, cast

from common.domain.errors import DtsError
from common.domain.rights import EVERYWHERE, Grant
from common.features.queries.overview import AGENT_LABEL, Agent
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.features.stage5.trust import RUN
from common.process.tokens import Role
from common.service.tasks import TaskService
from common.text.phrases import in_sequence, phrase

NAMED = 5
"""How many agents a warning names."""


class _Lists(Protocol):
    """The operations that it reads. Their plug-ins import this module."""

    def agents(self) -> Sequence[Agent]: ...
    def projects(self) -> Sequence[Mapping[str, Any]]: ...
    def list_tokens(self) -> Sequence[Mapping[str, Any]]: ...
    def list_secrets(self) -> Mapping[str, Any]: ...
    def list_joined_agents(self) -> Sequence[Mapping[str, Any]]: ...


class Exposure(NamedTuple):
    """What operators can do on which agents, and how to prevent it."""

    problem: str
    advice: str

    @property
    def warning(self) -> str:
        return phrase("exposure.warning", "{}. {}", self.problem, self.advice)


class ExposureWarning(TypedDict, total=False):
    """The field that an answer to an admin has if there is an exposure."""

    warning: str


def find_exposure(service: TaskService, grants: Iterable[Grant], projects: Collection[str] = ()) -> Exposure | None:
    """Return what only admins should see; None if there are no operators, or they can reach nothing.

    `grants` are those that exist besides the tokens in the store. Also None if the store can't be read: a warning must
    not make a request fail. With `projects`, only their machines count.
    """
    lists = cast(_Lists, service)
    try:
        agents = [agent for agent in lists.agents() if agent.get("untrusted") == RUN]
        if not projects and any(agent.get("guests") for agent in agents):
            # A borrowed machine is listed too, but the tasks of guests always run in its sandbox.
            projects = [project["projectId"] for project in lists.projects()]
        agents = [agent for agent in agents if not projects or _owner(agent) in projects]
        places = _with_operators(grants, lists.list_tokens()) if agents else set()
        if not (agents := [agent for agent in agents if places & {EVERYWHERE, _owner(agent)}]):
            return None
        secrets, joined = lists.list_secrets()["secrets"], lists.list_joined_agents()
    except DtsError:
        return None
    local = {identity["agent"]: identity.get("sharesUser") for identity in joined if identity["local"]}
    # Operators can read a secret for any task anyway.
    guarded = [secret for secret in secrets if secret["jobs"] and not secret["anyTask"]]
    with_secrets = [agent for agent in agents if any(_can_get(agent, secret) for secret in guarded)]
    servers = [one for one in agents if one["agent"] in local and (local[one["agent"]] or "root" in one["users"])]
    problems = []
    if servers:
        english = "a task of an operator on {} can read the server's admin token and keys, and so become admin"
        problems.append(phrase("exposure.admin", english, _names(servers)))
    if servers and with_secrets:
        problems.append(phrase("exposure.also", "on {} it can read the secrets of other tasks", _names(with_secrets)))
    elif with_secrets:
        english = "a task of an operator on {} can read the secrets of other tasks there"
        problems.append(phrase("exposure.secrets", english, _names(with_secrets)))
    advice = phrase(
        "exposure.advice",
        "To prevent that, restart dts there with DTS_UNTRUSTED=sandbox or refuse, or with the option --untrusted of "
        "`dts server`, `dts agent join`, `dts agent run` or `dts service install server|agent`. "
        "`dts docs sandbox` explains both values.",
    )
    return Exposure(in_sequence(problems), advice) if problems else None


def exposure_warning(service: TaskService, grants: Iterable[Grant], projects: Collection[str] = ()) -> ExposureWarning:
    """Return the field `warning` for an answer to an admin, or no field."""
    return {"warning": found.warning} if (found := find_exposure(service, grants, projects)) else {}


def _with_operators(grants: Iterable[Grant], tokens: Iterable[Mapping[str, Any]]) -> set[str]:
    operators = [token for token in tokens if token["role"] == Role.OPERATOR and not token["expired"]]
    places = {project for token in operators for project in token.get("projects") or [EVERYWHERE]}
    return places | {grant.project for grant in grants if grant.role is Role.OPERATOR}


def _owner(document: Mapping[str, Any]) -> str:
    return document.get("project") or DEFAULT_PROJECT


def _can_get(agent: Agent, secret: Mapping[str, Any]) -> bool:
    labels = {**(agent["labels"] or {}), AGENT_LABEL: agent["agent"]}
    return _owner(secret) == _owner(agent) and secret["labels"].items() <= labels.items()


def _names(agents: Sequence[Agent]) -> str:
    names, more = ", ".join(agent["agent"] for agent in agents[:NAMED]), len(agents) - NAMED
    return phrase("exposure.more", "{} and {} more agents", names, more) if more > 0 else names
