"""The audit log by the REST API: who changed what, and who was refused. Only admins may read it."""

from collections.abc import Iterator

from dts_client.http import Document, Http
from dts_client.options import json_name
from dts_client.query import AuditQuery, given_fields
from dts_client.times import Time

PAGE = 1000


class Audit:
    """The audit log behind an API; entries are dicts as in the API's JSON. Thread-safe.

    Raises NotAllowed if the token's role is not admin; Unavailable.
    """

    _http: Http

    def audit(
        self, since: Time = "", until: Time = "", *, user: str = "", verb: str = "", about: str = ""
    ) -> Iterator[Document]:
        """Yield all matching entries, newest first. For the arguments see AuditQuery."""
        query, cursor = AuditQuery(since, until, user, verb, about), ""
        while True:
            found, cursor = self.audit_page(query, PAGE, cursor)
            yield from found
            if not cursor:
                return

    def audit_page(self, query: AuditQuery, limit: int = 50, cursor: str = "") -> tuple[list[Document], str]:
        """Return up to `limit` entries, newest first, and the next cursor ('' after the last)."""
        parameters = {json_name(name): str(value) for name, value in given_fields(query).items()}
        parameters |= {"id": parameters.pop("about", ""), "limit": str(limit), "cursor": cursor}
        body = self._http.ask(
            "GET", "/api/v1/audit", query=[(name, value) for name, value in parameters.items() if value]
        )
        return list(body["entries"]), body["nextCursor"] or ""
