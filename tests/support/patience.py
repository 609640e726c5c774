"""Time limits that no stall of a busy machine ends. Tests get them unless they set their own."""

PATIENCE = 60.0
SETTINGS = {"DTS_LEASE": "120", "DTS_SESSION": "120", "DTS_JOINED_LEASE": "120", "DTS_RPC_TIMEOUT": "60"}
LIMITS = (
    "stage5_ops.console.caching_service.WITHIN",
    "stage5_ops.console.caching_service.IN_TROUBLE",
    "stage5_ops.console.caching_service.FORM_WITHIN",
    "stage5_ops.access.tokens.access.TIMEOUT",
    "stage5_ops.access.login.oidc.http.TIMEOUT",
    "stage5_ops.access.login.session_check.TIMEOUT",
    "stage5_ops.history.archive.reading.guard.WITHIN",
    "stage5_ops.history.archive.sql.database.TIMEOUT",
    "stage5_ops.history.log_search.search.SECONDS",
    "dts_tools.cli.commands.grep.SECONDS",
    "stage5_ops.agents.gateway.api.request_queue.TURN_WITHIN",
    "stage4_api.api.handling.routes.WORKER_SLOT_TIMEOUT",
    "stage4_api.api.handling.routes.SHORT_WAIT_SECONDS",
    "stage5_ops.automation.notifications.notifier.CLOSES_WITHIN",
    "stage5_ops.automation.webhooks.routes.SLOT_TIMEOUT",
    "stage5_ops.system.pages.tasks.WORKS_FOR",
)
"""Constants for which there is no setting. They are set to PATIENCE, in the test's process and in forks of stage 5."""
