"""Says which days `dts cancel` leaves undone, and closes them if asked to."""

import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from common.domain.batches import batches
from common.domain.errors import DtsError
from common.text.timestamps import to_seconds
from dts_client.param_texts import as_text
from dts_tools.cli.errors import print_error, report_error
from dts_tools.cli.task_actions import first_names
from dts_tools.output.console import print_note
from dts_tools.output.exit_codes import ExitCode

if TYPE_CHECKING:
    from dts_client.http import Http

PATH = "/api/v1/open-work"
BATCH = 20


def report_undone_days(http: Http, run_ids: Sequence[str]) -> None:
    """Name the work that these cancelled runs leave undone."""
    # Stages 1 to 4 have no jobs.
    with suppress(DtsError):
        for batch in batches(run_ids, BATCH):
            for work in ask_if_cancelled(http, batch)["work"]:
                print_note(_describe_undone(work))


def close_days(http: Http, run_ids: Sequence[str], note: str) -> ExitCode:
    """Close the work of these cancelled runs, or say why not. Raises DtsError if their work can't be read."""
    found = {run["runId"]: run for batch in batches(run_ids, BATCH) for run in ask_if_cancelled(http, batch)["runs"]}
    codes = [ExitCode.OK]
    to_close = {}
    for run_id in run_ids:
        run = found.get(run_id, {"work": None, "refusal": "it does no day's work of a job"})
        if work := run["work"]:
            to_close[work["jobId"], work["workId"]] = work
        else:
            print_error(f"nothing was closed for {run_id}, because {run['refusal']}")
            codes.append(ExitCode.REFUSED)
    codes += [_close(http, work, note) for work in to_close.values()]
    return max(codes)


def name_values(closed: Mapping[str, Any]) -> str:
    """Return a text like ` with region=eu`, or '', given the answer to a request that has closed work."""
    texts = [" ".join(f"{name}={as_text(value)}" for name, value in each.items()) for each in closed["params"]]
    return f" with {first_names(texts)}" if texts else ""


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


def ask_if_cancelled(http: Http, run_ids: Sequence[str]) -> Mapping[str, Any]:
    """Return the `work` that a cancel of these runs leaves undone, and for each of the `runs` what can be closed."""
    return http.ask("GET", f"{PATH}/if-cancelled", query=[("run", run_id) for run_id in run_ids])


def _describe_undone(work: Mapping[str, Any]) -> str:
    # While its agent stops it, the cancelled run is still in progress.
    run_name = (work["running"] or work["run"])["name"]
    command = f"dts job close '{run_name}' --note TEXT"
    if work["reason"] == "unknown":
        return f"{_name(work)} may have been done, so it stays open as unknown. If it need not run: {command}"
    followers = f", also for {', '.join(work['followers'])}" if work["followers"] else ""
    return f"{_name(work)} stays undone{followers}. If it need not run: {command}"


def _close(http: Http, work: Mapping[str, Any], note: str) -> ExitCode:
    body = {"jobId": work["jobId"], "workIds": [work["workId"]], "note": note}
    try:
        answer = http.ask("POST", f"{PATH}/close", body, again=False)
    except DtsError as error:
        # Another run may be doing this work. That must not keep the days of the other runs open.
        return report_error(error)
    if not answer["closed"]:
        print_error(f"nothing was closed, because {_name(work)} is already done or closed")
        return ExitCode.REFUSED
    print_note(f"Closed: {_name(work)}{name_values(answer)}")
    report_followers(answer)
    return ExitCode.OK


def _name(work: Mapping[str, Any]) -> str:
    return " for ".join(filter(None, [work["jobId"], " ".join(work["days"])]))
