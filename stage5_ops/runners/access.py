"""Internal. Gives an API the rules for runners; see RunnerRules in stage4_api.api.access."""

from collections.abc import Sequence
from dataclasses import replace
from typing import cast

from common.service.tasks import TaskService
from stage4_api.api.routes import Context
from stage5_ops.runners.rules import PAGES, ROUTES
from stage5_ops.runners.service import RunnerService


class Rules:
    """Opens some routes and pages to runners, and gives their handlers a RunnerService."""

    def allows(self, route: str) -> bool:
        return route in ROUTES or route in PAGES

    def confine(self, context: Context, name: str, jobs: Sequence[str]) -> Context:
        return replace(context, service=cast(TaskService, RunnerService(context.service, name, jobs)))


RUNNER_RULES = Rules()
