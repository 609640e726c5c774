"""Why a login fails, and the problem that the API answers with."""

from collections.abc import Sequence

from common.domain.errors import DtsError, Rejected, Unavailable
from stage4_api.api.handling.problems import LOGIN_REFUSED, UNKNOWN_GROUP, Problem, problem_from_error


class ProviderUnavailable(Unavailable):
    """The provider can't be reached, its answer can't be used, or the login file is invalid."""


class ProviderRefused(Rejected):
    """The provider answered with an error of OAuth. `code` is its name, like `invalid_grant`."""

    def __init__(self, code: str, description: str = "") -> None:
        self.code = printable(code, 60)
        super().__init__(f"the provider answered {self.code}" + (f": {printable(description)}" if description else ""))


class LoginRefused(Rejected):
    """dts starts no session. `reason` is a word like `bad-token`, `no-group` or `expired`, and chooses the page."""

    def __init__(self, reason: str, message: str, person: str = "", groups: Sequence[str] = ()) -> None:
        """`person` and `groups` are given only if they come from a valid ID token."""
        super().__init__(message)
        self.reason, self.person, self.groups = reason, person, groups


def problem_of(error: DtsError) -> Problem:
    """Return the problem for an error of a login."""
    if isinstance(error, LoginRefused) and error.reason == "no-group":
        return Problem(UNKNOWN_GROUP, str(error))
    if isinstance(error, LoginRefused | ProviderRefused):
        return Problem(LOGIN_REFUSED, str(error))
    return problem_from_error(error)


def printable(text: str, longest: int = 200) -> str:
    """Return the start of a text from outside, as one line that is safe for logs and terminals."""
    return "".join(character if character.isprintable() else " " for character in text[:longest])
