"""Reads and prints pauses for commands."""

from collections.abc import Mapping, Sequence
from typing import Any, cast

from dts_client.errors import DtsError
from dts_client.http import Http, Refused
from dts_tools.output.console import Cell, print_note
from stage5_ops.automation.pause_records.documents import PATH, Pause, PauseList
from stage5_ops.automation.pause_records.texts import describe, hides_time, short_time, some_names


def read_pauses(api: Http) -> PauseList:
    """Return no pauses if they can't be read, so that a command still shows the rest."""
    try:
        return cast(PauseList, api.ask("GET", PATH))
    except DtsError as error:
        # The API of stage 4 has no pauses, and a runner may not list them.
        if not (isinstance(error, Refused) and error.code in ("NOT_FOUND", "FORBIDDEN")):
            print_note(f"warning: the pauses can't be listed: {error}")
        return PauseList(pauses=[], pausedSchedules=[])


def with_pauses(api: Http, jobs: Sequence[Mapping[str, Any]]) -> list[dict[str, Any]]:
    """Return the documents of jobs. Those that have `pauses` get that field, without the other jobs of each pause."""
    # A runner gets no `updatedBy`, and its refused request would be in the audit log.
    may_list = any(job.get("updatedBy") for job in jobs)
    found = {job["jobId"]: dict(job) for job in jobs}
    for pause in read_pauses(api)["pauses"] if may_list else ():
        for job_id in found.keys() & pause["jobs"]:
            found[job_id].setdefault("pauses", []).append({**pause, "jobs": [job_id]})
    return list(found.values())


def mark_paused(schedules: Sequence[Mapping[str, Any]], pauses: Sequence[Pause]) -> list[dict[str, Any]]:
    """Return the documents of schedules with the texts of their `pauses`. `next` loses the times that won't run."""
    by_job: dict[str, list[Pause]] = {}
    for pause in pauses:
        for job_id in pause["jobs"]:
            by_job.setdefault(job_id, []).append(pause)
    marked = []
    for schedule in schedules:
        own = by_job.get(schedule.get("job") or schedule["scheduleId"], [])
        times = [time for time in schedule["next"] if not hides_time(own, time["utc"])]
        alone = [pause for pause in pauses if schedule["scheduleId"] in pause.get("schedules", ())]
        texts = [f"{state_text(pause)} (pause {pause['pauseId']})" for pause in (*own, *alone)]
        marked.append({**schedule, "next": times, "pauses": texts})
    return marked


def state_text(pause: Pause) -> str:
    """Describe a pause, with its start if it is planned."""
    if pause["state"] == "planned":
        return f"from {short_time(pause['startsAt'])} on, {describe(pause)}"
    return describe(pause)


def note_pauses(pauses: Sequence[Pause]) -> None:
    """Print each pause with its jobs, and the command that ends it."""
    for pause in pauses:
        count = "1 schedule" if pause.get("schedules") else f"{len(pause['jobs']):,}"
        if pause["state"] == "planned":
            print_note(f"Planned from {short_time(pause['startsAt'])}: {count} {describe(pause)}")
        else:
            print_note(Cell(f"{count} {describe(pause)}", "yellow"))
        print_note(f"  dts job resume --pause {pause['pauseId']}  # {some_names(pause['jobs'] or pause['schedules'])}")


def note_paused_schedules(listed: PauseList) -> None:
    """Count the schedules that only their definition pauses, and print the command that ends that."""
    in_pauses = {schedule_id for pause in listed["pauses"] for schedule_id in pause.get("schedules", ())}
    if schedule_ids := [schedule_id for schedule_id in listed["pausedSchedules"] if schedule_id not in in_pauses]:
        subject = f"{len(schedule_ids):,} schedules are" if schedule_ids[1:] else "1 schedule is"
        print_note(
            Cell(f"{subject} paused: {some_names(schedule_ids)}. `dts schedule resume ID` resumes one.", "yellow")
        )
