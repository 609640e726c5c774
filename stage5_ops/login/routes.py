"""Internal. Logins and sessions in the REST API."""

from stage4_api.api.routes import Route

ROUTES: list[Route] = []
