"""Copies a job, or a schedule without a job, into the definition of a new job."""

import re
from collections.abc import Mapping
from typing import Any, cast

from common.features.schedules.files import schedule_from_document
from common.features.schedules.timetable import ID
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from stage4_api.api.handling.problems import FORBIDDEN, Problem
from stage5_ops.automation.jobs.console.editing.proposed_id import LONGEST_ID
from stage5_ops.automation.jobs.console.lookup import jobs_of, unknown
from stage5_ops.automation.jobs.documents import JobDocument
from stage5_ops.console.page_request import PageRequest

_SUFFIXES = ("-copy", *(f"-copy-{number}" for number in range(2, 10)))
_KEPT_OF_TITLE = 90


def copy_of_job(visit: PageRequest, job_id: str) -> JobDocument:
    """Return the job with another id and title. Stores nothing. Raises Problem."""
    job = jobs_of(visit).job(job_id) if re.fullmatch(ID, job_id) else None
    if job is None:
        raise unknown(job_id)
    _check_role(visit, job)
    # With the same hook, each delivery would be valid for both jobs.
    copy = cast(JobDocument, {name: value for name, value in job.items() if name != "hook"})
    copy["jobId"] = _free_id(visit, job_id)
    if title := job.get("title"):
        # With a backtick, calling the catalogue would return a Phrase, which is for pages and not for YAML.
        copy["title"] = visit.words.texts["editor.copy-title"].format(title=title[:_KEPT_OF_TITLE])
    return copy


def copy_of_schedule(visit: PageRequest, schedule_id: str) -> JobDocument:
    """Return a job that does the schedule's work at its times. Stores nothing. Raises Problem."""
    found = visit.context.service.schedule(schedule_id) if re.fullmatch(ID, schedule_id) else None
    if found is None:
        raise unknown(schedule_id)
    _check_role(visit, found)
    schedule = schedule_from_document(found).document()
    schedule.pop("paused", None)
    work = {name: schedule.pop(name) for name in ("files", "task", "workflow") if name in schedule}
    if step := {name: schedule.pop(name) for name in ("job", "params") if name in schedule}:
        work["workflow"] = {"tasks": {"run": step}}
    return cast(JobDocument, {"jobId": _free_id(visit, schedule_id), **work, "schedule": schedule})


def _check_role(visit: PageRequest, original: Mapping[str, Any]) -> None:
    """Raise Problem for a viewer of the original, who must not see the addresses of its receivers."""
    if not visit.may("operator", original.get("project") or DEFAULT_PROJECT):
        raise Problem(FORBIDDEN, visit.words("editor.copy-refused"))


def _free_id(visit: PageRequest, original: str) -> str:
    """Return an id in the original's project. If the first few are all in use, the form asks for another one."""
    ids = [original[: LONGEST_ID - len(suffix)] + suffix for suffix in _SUFFIXES]
    return next((job_id for job_id in ids if not jobs_of(visit).job_revisions(job_id)), ids[0])
