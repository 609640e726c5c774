"""Internal. Gives an API the rules for runners and projects."""

from dataclasses import replace

from common.domain.rights import Grant, Rights, Role
from common.process.tokens import Token
from stage4_api.api.access import RunnerRules
from stage4_api.api.routes import Context
from stage5_ops.system.confinement.service import ConfinedService
from stage5_ops.system.confinement.streams import ProjectStreams
from stage5_ops.system.confinement.workers import ProjectWorkers
from stage5_ops.system.runners.rules import PAGES, ROUTES


class Rules(RunnerRules):
    """Opens some routes and pages to runners, and gives handlers a ConfinedService."""

    def allows(self, route: str) -> bool:
        return route in ROUTES or route in PAGES

    def confine(self, context: Context, token: Token | None, project: str) -> Context:
        rights = token.rights if token else Rights((Grant(Role.ADMIN),))
        if rights.limited:
            projects = {grant.project for grant in rights.grants if grant.project}
            working, streams = ProjectWorkers(context.working, projects), ProjectStreams(context.streams, projects)
            context = replace(context, working=working, streams=streams)
        own = rights.projects(Role.OPERATOR) or frozenset()
        service = ConfinedService(context.service, rights, project, token.name if token else "")
        return replace(context, service=service, project=project or (min(own) if len(own) == 1 else ""))
