"""The projects of teams, by the REST API. docs/projects.md explains them; project.py is about Python projects."""

from typing import Any

from dts_client.http import Document, Http
from dts_client.resources import item_path

PATH = "/api/v1/projects"
_FIELDS = {"max_running": "maxRunning", "max_waiting": "maxWaiting", "dry_run": "dryRun"}


class Projects:
    """Projects, which are returned as dicts. Thread-safe; raises Refused, NotAllowed, Unavailable and Unanswered."""

    _http: Http

    def projects(self) -> list[Document]:
        """Return your projects, with their receivers and quotas."""
        return list(self._http.ask("GET", PATH)["projects"])

    def add_project(self, project_id: str, **settings: Any) -> Document:
        """Add a project with the settings `notify`, `max_running` and `max_waiting`. Repeating it changes nothing.

        It adopts the definitions with its prefix, and the machines in the list `agents`. Returns what it has `adopted`.
        With `dry_run=True` it only reports that, and the `obstacles`, which otherwise raise Refused.
        The machines in the list `borrow` are lent to it.
        """
        return self._http.ask("POST", PATH, {"projectId": project_id, **_fields(settings)})

    def set_project(self, project_id: str, **settings: Any) -> Document:
        """Change `notify`, `max_running` or `max_waiting`. None resets a setting; those that you leave out stay."""
        return self._http.ask("PATCH", item_path(PATH, project_id), _fields(settings))

    def remove_project(self, project_id: str) -> Document:
        """Remove a project, and return its `revokedTokens`. Raises Refused unless it is empty."""
        return self._http.ask("DELETE", item_path(PATH, project_id))


def _fields(settings: Document) -> Document:
    return {_FIELDS.get(name, name): value for name, value in settings.items()}
