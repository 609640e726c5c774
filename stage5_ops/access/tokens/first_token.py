"""FirstTokenHint: logs how to create the first token, because an API without one refuses every client."""

import logging

from common.domain.errors import Unavailable
from common.process.service import PAUSE_AFTER_ERROR, SLEEP_UNTIL_WOKEN, Service
from common.service.tasks import TaskService
from stage4_api.api.security.access import AccessControl
from stage5_ops.access.tokens.operations import StoreTokens

log = logging.getLogger("dts.tokens")

NO_TOKEN = (
    "there is no token yet, so this API refuses every client. Create the first one; no restart is needed: "  # noqa: S105
    "dts token add admin --role admin --all-projects --redis-url URL"
)


class FirstTokenHint(Service):
    """Looks for a token once, as soon as a task-manager answers, and logs what to do if there is none."""

    name = "first-token"

    def __init__(self, service: TaskService, access: AccessControl) -> None:
        self._tokens = StoreTokens.on(service)
        self._access = access
        self._has_looked = False

    def step(self) -> float:
        if self._has_looked:
            return SLEEP_UNTIL_WOKEN
        try:
            has_token = self._access.configured_grants() or self._tokens.token_hashes()
        except Unavailable:
            # /readyz reports a missing task-manager.
            return PAUSE_AFTER_ERROR
        self._has_looked = True
        if not has_token:
            log.warning(NO_TOKEN)
        return SLEEP_UNTIL_WOKEN
