"""Internal. Logins and sessions in the REST API."""

from stage5_ops.login.sessions.routes import SESSION_ROUTES

ROUTES = [*SESSION_ROUTES]
