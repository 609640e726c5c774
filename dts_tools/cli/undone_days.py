"""Says which days `dts cancel` leaves undone, and closes them if asked to."""

import time
from collections.abc import Mapping, Sequence
from itertools import islice
from typing import TYPE_CHECKING, Any

from common.domain.errors import DtsError
from common.text.timestamps import to_seconds
from dts_tools.output.console import print_note

if TYPE_CHECKING:
    from dts_client.http import Http

PATH = "/api/v1/open-work"
BATCH = 20


def report_undone_days(http: Http, run_ids: Sequence[str], note: str | None) -> None:
    """Name the work of these cancelled runs, or close it with the `note`. Raises DtsError only if closing fails."""
    ids = iter(run_ids)
    has_closed = False
    while batch := list(islice(ids, BATCH)):
        try:
            undone = http.ask("GET", f"{PATH}/if-cancelled", query=[("run", run_id) for run_id in batch])["work"]
        except DtsError:
            # Stages 1 to 4 have no jobs.
            if note:
                raise
            return
        for work in undone:
            if note:
                _close(http, work, note)
                has_closed = True
            else:
                followers = f", also for {', '.join(work['followers'])}" if work["followers"] else ""
                # While its agent stops it, the cancelled run is still in progress.
                run_name = (work["running"] or work["run"])["name"]
                command = f"dts job close '{run_name}' --note TEXT"
                print_note(f"{_name(work)} stays undone{followers}. If it need not run: {command}")
    if note and run_ids and not has_closed:
        print_note("Nothing was closed, because the cancel leaves no day undone. `dts status` lists open work.")


def report_followers(closed: Mapping[str, Any]) -> None:
    """Name the work of followers that does not start, given the answer to a request that has closed work."""
    for work in closed.get("undone", ()):
        command = f"dts retry --open {work['jobId']} --also {work['reason']}"
        if work["reason"] == "unknown":
            print_note(f"The follower {_name(work)} may have been done. Close it too, or run `{command}`.")
        elif to_seconds(work["plannedAt"]) > time.time():
            print_note(f"The follower {_name(work)} will not start. Close it too, or on that day run `{command}`.")
        else:
            print_note(f"The follower {_name(work)} stays undone. Run it with `{command}`, or close it too.")


def _close(http: Http, work: Mapping[str, Any], note: str) -> None:
    body = {"jobId": work["jobId"], "workIds": [work["workId"]], "note": note}
    answer = http.ask("POST", f"{PATH}/close", body, again=False)
    print_note(f"{'Closed' if answer['closed'] else 'No longer open'}: {_name(work)}")
    report_followers(answer)


def _name(work: Mapping[str, Any]) -> str:
    return " for ".join(filter(None, [work["jobId"], " ".join(work["days"])]))
