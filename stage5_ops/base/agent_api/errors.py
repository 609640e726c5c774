"""The refusals that a joined agent can get; see stage5_ops/agents/gateway/README.md."""

from common.domain.errors import Rejected, Unavailable, Unready

ERRORS = {
    "NOT_JSON": (400, "The body is not JSON"),
    "UNAUTHENTICATED": (401, "The credential is missing or unknown"),
    "REVOKED": (403, "The agent was revoked"),
    "HTTPS_REQUIRED": (403, "Agents on other machines must use HTTPS"),
    "NOT_YOURS": (403, "The attempt does not run in this boot, or does not need that task"),
    "NOT_FOUND": (404, "There is no such request"),
    "METHOD_NOT_ALLOWED": (405, "Only POST is allowed"),
    "LEASE_HELD": (409, "Another boot holds the lease"),
    "LEASE_LOST": (409, "This boot does not hold the lease"),
    "BOOT_ENDED": (409, "This boot may not have a lease again"),
    "TOO_LARGE": (413, "The body is too large"),
    "INVALID_BODY": (422, "The body has missing or invalid fields"),
    "RATE_LIMITED": (429, "This agent sends too many requests"),
    "INTERNAL": (500, "An error that dts did not expect"),
    "UNAVAILABLE": (503, "The server can't serve the request now; repeat it"),
}
"""The `code` of a problem document -> its HTTP status and title. `join` has further ones."""
OVERLOADED = "Dts-Overloaded"
"""The header of a 503 from a server that works, but has too much to do."""


class Refused(Rejected):
    """The server refused a request. `code` is a key of ERRORS."""

    def __init__(self, code: str, detail: str) -> None:
        super().__init__(detail)
        self.code = code


class NotServed(Unready):
    """dts itself, and not a proxy, has answered that the request must be repeated."""


class Overloaded(NotServed):
    """The server works, but could not serve the request in time."""


class WrongServer(Unavailable):
    """Something else than the gateway of dts has refused the request. Somebody must correct an address or a proxy."""
