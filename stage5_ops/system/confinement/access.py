"""Gives an API the rules for viewers, runners, projects and the tokens of attempts."""

from dataclasses import replace
from functools import lru_cache

from common.clock import SystemClock
from common.domain.errors import NeedsAdmin
from common.domain.rights import Grant, Rights, Role
from common.features.admission.variables import INHERITED_BY_CHILD
from common.features.queries.documents import PlacementCheck
from common.process.tokens import Token
from common.service.tasks import TaskService
from stage4_api.api.handling.routes import Context
from stage4_api.api.security.access import RunnerRules
from stage5_ops.automation.descendants.submitting import StoreSubmitting
from stage5_ops.automation.descendants.token_store import Proof
from stage5_ops.automation.descendants.wait_store import RENEW_EVERY
from stage5_ops.system.confinement.attempts import ATTEMPT_ROUTES, AttemptService
from stage5_ops.system.confinement.service import ConfinedService
from stage5_ops.system.confinement.streams import ProjectStreams
from stage5_ops.system.confinement.viewers import ViewerService
from stage5_ops.system.confinement.workers import ProjectWorkers
from stage5_ops.system.runners.rules import PAGES, ROUTES

MAX_PLACEMENT_CHECKS = 32
"""For so many different rights, the list of agents is kept between submissions."""


class Rules(RunnerRules):
    """Opens some routes and pages to runners, and gives handlers a service that fits the caller's rights."""

    def __init__(self, service: TaskService) -> None:
        self._service = service
        self._placing_for = lru_cache(MAX_PLACEMENT_CHECKS)(self._new_placing)

    def of_attempt(self, secret: str) -> Token | None:
        proof = Proof.of(secret)
        if not proof:
            return None
        project = StoreSubmitting.on(self._service).project_of_attempt(proof)
        if not project:
            return None
        # The role opens no route. It hides the URLs of receivers, and counts the requests for the project.
        grants = (Grant(Role.VIEWER, project),)
        return Token(f"task:{proof.task_id}", Role.VIEWER, proof.digest, grants=grants, task_id=proof.task_id)

    def allows_attempts(self, route: str) -> bool:
        return route in ATTEMPT_ROUTES

    def allows(self, route: str) -> bool:
        return route in ROUTES or route in PAGES

    def confine(self, context: Context, token: Token | None, project: str) -> Context:
        # An API without tokens treats everybody as an admin.
        rights = token.rights if token else Rights((Grant(Role.ADMIN),))
        if project or (token and (token.grants or token.role is Role.RUNNER)):
            context = self._limited(context, token, rights, project)
        is_viewer = any(
            grant.role is Role.VIEWER and not rights.allows(Role.OPERATOR, grant.project) for grant in rights.grants
        )
        # A task reads only the tasks that it has submitted itself.
        if not is_viewer or (token and token.task_id):
            return context
        return replace(context, service=ViewerService(context.service, rights.projects(Role.OPERATOR) or ()))

    def _limited(self, context: Context, token: Token | None, rights: Rights, project: str) -> Context:
        # The caller has roles in projects, so its requests get only a share of the API's workers and streams.
        if rights.limited:
            projects = {grant.project for grant in rights.grants if grant.project}
            working = ProjectWorkers(context.worker_slots, projects)
            streams = ProjectStreams(context.waiting_slots, projects)
            # A team that waits for its own share is no overload, and must not delay the tasks of other teams.
            context = replace(context, worker_slots=working, waiting_slots=streams, record_wait=lambda _: None)
        # It is the token of an attempt, with which a task submits tasks and reads them. It has exactly one grant.
        if token and token.task_id:
            if project not in ("", token.grants[0].project):
                raise NeedsAdmin("a task can use only its own project; leave out --project and DTS_PROJECT")
            of_attempt = AttemptService(context.service, Proof(token.task_id, token.digest))
            return replace(context, service=of_attempt, max_poll_interval=RENEW_EVERY, inherited=INHERITED_BY_CHILD)
        name = token.name if token else ""
        service = ConfinedService(context.service, rights, project, name)
        placing = self._placing_for(rights, project)
        project = project or _only_project_of_operator(rights)
        return replace(context, service=service, project=project, shared_placement_check=placing)

    def _new_placing(self, rights: Rights, project: str) -> PlacementCheck:
        # A ConfinedService remembers the projects, so each read gets a new one.
        return PlacementCheck(lambda: ConfinedService(self._service, rights, project).agents(), SystemClock())


def _only_project_of_operator(rights: Rights) -> str:
    """Return the project in which the caller is an operator, if there is exactly one; otherwise ''."""
    projects = rights.projects(Role.OPERATOR)
    if projects and len(projects) == 1:
        # `min` only takes the single element out of the set.
        return min(projects)
    return ""
