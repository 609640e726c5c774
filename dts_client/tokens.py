"""Tokens for the API, by the REST API. docs/security.md explains them."""

from collections.abc import Iterable

from dts_client.http import Document, Http
from dts_client.resources import if_found, item_path

PATH = "/api/v1/tokens"


class Tokens:
    """The tokens in the store; results are dicts as in the API's JSON. Thread-safe.

    All methods need the role admin. Raises NotAllowed, Refused, Unavailable and Unanswered.
    """

    _http: Http

    def create_token(
        self,
        name: str,
        role: str,
        *,
        jobs: str | Iterable[str] = (),
        days: int | None = None,
        projects: str | Iterable[str] = (),
        all_projects: bool = False,
    ) -> Document:
        """Create a token, and return it with its secret as `token`. Never sent twice.

        `role` is viewer, operator, admin or runner. A runner needs `jobs`: their ids, with * for any text.
        With `projects`, it has its role only there. Once a project exists, it needs those, or `all_projects=True`.
        """
        patterns = [jobs] if isinstance(jobs, str) else list(jobs)
        body = {"name": name, "role": role, "days": days, **({"jobs": patterns} if patterns else {})}
        if names := [projects] if isinstance(projects, str) else list(projects):
            body["projects"] = names
        if all_projects:
            body["allProjects"] = True
        return self._http.ask("POST", PATH, body, again=False)

    def tokens(self) -> list[Document]:
        """Return the tokens without their secrets, sorted by name."""
        return list(self._http.ask("GET", PATH)["tokens"])

    def revoke_token(self, name: str) -> bool:
        """Revoke a token, and return whether it existed. Never sent twice."""
        return if_found(lambda: self._http.ask("DELETE", item_path(PATH, name), again=False), self.tokens) is not None
