"""Reads and prints pauses for commands. Internal."""

from collections.abc import Mapping, Sequence
from typing import Any

from dts_client.errors import DtsError
from dts_client.http import Http, Refused
from dts_tools.output.console import Cell, print_note
from stage5_ops.automation.pauses.documents import PATH, Pause
from stage5_ops.automation.pauses.texts import describe, short_time, some_names


def read_pauses(api: Http) -> list[Pause]:
    """Return no pauses if they can't be read, so that a command still shows the rest."""
    try:
        return list(api.ask("GET", PATH)["pauses"])
    except DtsError as error:
        # An older server has no pauses, and a runner may not list them.
        if not (isinstance(error, Refused) and error.code in ("NOT_FOUND", "FORBIDDEN")):
            print_note(f"warning: the pauses can't be listed: {error}")
        return []


def with_pauses(api: Http, jobs: Sequence[Mapping[str, Any]]) -> list[dict[str, Any]]:
    """Return the documents of jobs. Those that have `pauses` get that field, without the other jobs of each pause."""
    # A runner gets no `updatedBy`, and its refused request would be in the audit log.
    may_list = any(job.get("updatedBy") for job in jobs)
    found = {job["jobId"]: dict(job) for job in jobs}
    for pause in read_pauses(api) if may_list else ():
        for job_id in found.keys() & pause["jobs"]:
            found[job_id].setdefault("pauses", []).append({**pause, "jobs": [job_id]})
    return list(found.values())


def state_text(pause: Pause) -> str:
    """Describe a pause, with its start if it is planned."""
    if pause["state"] == "planned":
        return f"from {short_time(pause['startsAt'])} on, {describe(pause)}"
    return describe(pause)


def note_pauses(pauses: Sequence[Pause]) -> None:
    """Print each pause with its jobs, and the command that ends it."""
    for pause in pauses:
        count = f"{len(pause['jobs']):,}"
        if pause["state"] == "planned":
            print_note(f"Planned from {short_time(pause['startsAt'])}: {count} {describe(pause)}")
        else:
            print_note(Cell(f"{count} {describe(pause)}", "yellow"))
        print_note(f"  dts job resume --pause {pause['pauseId']}  # {some_names(pause['jobs'])}")
