"""Finds the projects to which `dts schedule import` can write."""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from common.domain.errors import DtsError
from common.features.stage5.teams.projects import DEFAULT_PROJECT

if TYPE_CHECKING:
    from dts_tools.cli.connection import Connection


def writable_projects(connection: Connection, stored: Sequence[dict[str, Any]]) -> list[str]:
    """Return the chosen project, or else those in which the caller can store schedules."""
    try:
        seen = [project["projectId"] for project in connection.http.ask("GET", "/api/v1/projects")["projects"]]
    except DtsError as error:
        # Stage 4 lacks the route. It must not write to a store whose schedules belong to projects.
        if error.api_code != "NOT_FOUND" or any("project" in schedule for schedule in stored):
            raise
        return [DEFAULT_PROJECT]
    roles = connection.http.ask("GET", "/api/v1/me").get("roles", ()) if len(seen) > 1 else ()
    places = {held["project"] for held in roles if held["role"] in ("operator", "admin")}
    return [project for project in seen if places & {project, None}] or seen
