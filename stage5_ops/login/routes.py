"""Internal. Logins and sessions in the REST API."""

from stage5_ops.login.device.routes import DEVICE_ROUTES
from stage5_ops.login.sessions.routes import SESSION_ROUTES

ROUTES = [*DEVICE_ROUTES, *SESSION_ROUTES]
