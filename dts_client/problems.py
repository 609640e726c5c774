"""Problems, by the REST API. docs/troubleshooting.md explains them."""

from collections.abc import Iterable, Mapping
from math import ceil
from typing import Any, Literal

from dts_client.http import Document, Http
from dts_client.resources import if_found
from dts_client.times import Duration, seconds

PATH = "/api/v1/problems"
_HOLDING_UP = frozenset(
    {"no-leader", "server-down", "agent-lost", "agent-unready", "no-agent-fits", "schedule-stuck", "steps-stuck"}
    | {"agent-full", "queue-stalled"}
)
"""Other kinds also name jobs and schedules, but their runs go on."""


class Problems:
    """The problems of a system of stage 5. Thread-safe; raises NotAllowed, Refused and Unavailable."""

    _http: Http

    def problems(self) -> list[Document]:
        """Return what needs a person now, causes first, each a dict as in the API's JSON. Silenced ones are included.

        If the server could not check everything, one of them has the kind `check-failing`.
        """
        return list(self._http.ask("GET", PATH)["problems"])

    def silences(self) -> list[Document]:
        """Return the `problemId` and `silencedUntil` of each silence, also if its problem has not begun."""
        return list(self._http.ask("GET", PATH).get("silences", ()))

    def silence_problem(self, problem_id: str, duration: Duration) -> bool:
        """Send no messages about a problem for `duration`: seconds or a timedelta; 0 ends its silence.

        The problem need not have begun, like `agent-lost:db1` before a reboot. Returns False for an unknown id, and
        then silences nothing. Needs the role admin.
        """
        return request_silence(self._http, problem_id, seconds(duration))


def request_silence(http: Http, problem_id: str, length: float) -> bool:
    """Silence a problem for so many seconds, and return whether its id is known."""
    body = {"problemId": problem_id, "seconds": ceil(length) if length >= 0 else length}
    return if_found(lambda: http.ask("POST", f"{PATH}:silence", body), lambda: http.ask("GET", PATH)) is not None


def why_stuck(problems: Iterable[Mapping[str, Any]], what: Literal["jobs", "schedules"]) -> dict[str, str]:
    """Return the ids of the jobs or schedules whose runs can't go on, each with the summary of its cause."""
    causes = [problem for problem in problems if problem["kind"] in _HOLDING_UP]
    return {name: problem["summary"] for problem in reversed(causes) for name in problem[what]}
