"""The definition of a job as YAML, its revisions, and what each one changed."""

from collections.abc import Mapping
from copy import deepcopy
from typing import Any

from flask import Response, request

from common.features.notifications.urls import hide_urls
from common.features.workflows.defaults import as_written
from common.text.durations import duration_text
from common.text.phrases import phrase
from common.text.yaml_files import yaml_text
from stage4_api.api.handling.problems import NOT_FOUND, Problem
from stage5_ops.automation.jobs.console.lookup import find_job, is_editable, jobs_of
from stage5_ops.automation.jobs.documents import JobDocument, is_written
from stage5_ops.automation.jobs.model import RESPONSE_FIELDS
from stage5_ops.console.page_request import PageRequest
from stage5_ops.console.setting_rows import DURATIONS
from stage5_ops.console.text_diff import changes


def show_definition(visit: PageRequest) -> Response:
    """Show the newest revision, or the one that the query names, and its changes from the one before."""
    job, jobs = find_job(visit), jobs_of(visit)
    revisions = jobs.job_revisions(job["jobId"]) or []
    numbers = {str(entry["revision"]): entry["revision"] for entry in revisions}
    number = numbers.get(request.args.get("revision", str(job["revision"])))
    shown = jobs.job(job["jobId"], number) if number else None
    if not shown:
        raise Problem(
            NOT_FOUND,
            phrase("page.no-revision", "this revision is not stored; the newest one of the job is {}", job["revision"]),
        )
    before = max((other for other in numbers.values() if other < shown["revision"]), default=0)
    earlier = jobs.job(job["jobId"], before) if before else None
    text = as_yaml(visit, shown)
    return visit.page(
        "job-definition.html",
        live=False,
        job=job,
        editable=is_editable(visit, job),
        restorable=is_editable(visit, shown),
        restore_changes=list(changes(as_yaml(visit, job), text)),
        revisions=revisions,
        shown=number,
        text=text,
        definition=shown,
        earlier=earlier,
        before=before,
        changes=list(changes(as_yaml(visit, earlier), text)) if earlier else None,
    )


def as_yaml(visit: PageRequest, job: JobDocument) -> str:
    """Return the definition in an answer of the API as a file for `dts apply`, without what the user may not see."""
    definition = file_fields(job)
    return yaml_text([definition if visit.may("operator") else hide_urls(definition)])


def file_fields(job: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fields of a job as people write them in a file."""
    written = {name: value for name, value in as_written(job).items() if is_written(name, value)}
    definition: dict[str, Any] = {
        name: deepcopy(value) for name, value in written.items() if name not in RESPONSE_FIELDS
    }
    definition = {name: definition[name] for name in ("jobId", "title") if name in definition} | definition
    if "schedule" in definition:
        definition["schedule"].setdefault("timezone", "UTC")
    parts = [definition, *(definition.get(name, {}) for name in ("task", "workflow", "schedule"))]
    parts.append(definition.get("workflow", {}).get("defaults", {}))
    for part in (*parts, *definition.get("workflow", {}).get("tasks", {}).values()):
        if part.get("approval") == {}:
            part["approval"] = True
        for name in DURATIONS:
            if isinstance(part.get(name), float) and part[name].is_integer():
                part[name] = duration_text(part[name])
    return definition
