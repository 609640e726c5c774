"""Join tokens and joined agents in the REST API."""

from stage5_ops.enrollment.join import JOIN

ROUTES: list[object] = []
UNLISTED_ROUTES = [JOIN]
