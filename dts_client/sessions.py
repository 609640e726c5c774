"""Who the caller is, and the sessions of people who have logged in, by the REST API. docs/login.md explains them."""

from dts_client.http import Document, Http
from dts_client.resources import if_found, item_path

PATH = "/api/v1/sessions"


class Sessions:
    """Results are dicts as in the API's JSON. Thread-safe.

    Admins have the sessions of all people, others only their own. A `person` is a name like `alice~3f9a1c0b2d4e5f60`,
    or only `alice`. Raises NotAllowed, Refused, Unavailable and Unanswered.
    """

    _http: Http

    def me(self) -> Document:
        """Return the caller's `name`, `kind` (person, token or open), `role`, `jobs` and `session`."""
        return self._http.ask("GET", "/api/v1/me")

    def log_out(self) -> bool:
        """End the session that this client uses. Returns False if it uses a token, which stays valid."""
        return self._end("/api/v1/me/session")

    def sessions(self, person: str = "") -> list[Document]:
        """Return the newest 1,000 sessions, or those of one person."""
        return list(self._http.ask("GET", PATH, query=[("person", person)] if person else [])["sessions"])

    def end_session(self, session_id: str) -> bool:
        """End a session, and return whether it existed."""
        return self._end(item_path(PATH, session_id))

    def end_sessions(self, person: str) -> list[str]:
        """End all sessions of one person, and return their ids. Refused if several people have this name."""
        return list(self._http.ask("DELETE", PATH, query=[("person", person)], again=False)["ended"])

    def _end(self, path: str) -> bool:
        return if_found(lambda: self._http.ask("DELETE", path, again=False), self.me) is not None
