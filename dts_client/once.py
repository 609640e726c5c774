"""Insists on work that the server refuses to do again."""

from collections.abc import Callable
from typing import TypeVar

from dts_client.http import Http, Refused

T = TypeVar("T")
ALREADY_DONE = "ALREADY_DONE"
LONGEST_REASON = 500


def start_once(http: Http, start: Callable[[], T], *, again: bool) -> T:
    """Call `start`, which starts or retries a run. With `again`, insist if the work is done, and call it once more.

    Raises Refused with the code ALREADY_DONE without `again`, and NotAllowed if the caller is not an operator.
    """
    try:
        return start()
    except Refused as refused:
        if refused.code != ALREADY_DONE:
            raise
        if not again:
            refused.add_note("To do it again, an operator can pass again=True.")
            raise
        work = {"jobId": refused.problem["jobId"], "workId": refused.problem["workId"]}
        work["reason"] = str(refused)[:LONGEST_REASON]
    http.ask("POST", "/api/v1/open-work/again", work)
    return start()
