"""Logins and sessions in the REST API."""

from stage5_ops.access.login.device.routes import DEVICE_ROUTES
from stage5_ops.access.login.sessions.routes import SESSION_ROUTES

ROUTES = [*DEVICE_ROUTES, *SESSION_ROUTES]
