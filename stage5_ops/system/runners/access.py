"""Internal. Gives an API the rules for runners."""

from collections.abc import Sequence
from dataclasses import replace

from stage4_api.api.access import RunnerRules
from stage4_api.api.routes import Context
from stage5_ops.system.runners.rules import PAGES, ROUTES
from stage5_ops.system.runners.service import RunnerService


class Rules(RunnerRules):
    """Opens some routes and pages to runners, and gives their handlers a RunnerService."""

    def allows(self, route: str) -> bool:
        return route in ROUTES or route in PAGES

    def confine(self, context: Context, name: str, jobs: Sequence[str]) -> Context:
        return replace(context, service=RunnerService(context.service, name, jobs))
