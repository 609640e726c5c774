"""Creates, edits and deletes jobs. They are written in YAML, like the files for `dts apply`. Internal."""

import re
from dataclasses import dataclass, replace
from typing import Any

from flask import Response, request

from common.domain.errors import Rejected, Unavailable
from common.domain.status import Answer
from common.domain.text import with_unix_lines
from common.domain.yaml_files import parse_typed_documents
from stage4_api.api.routes import retry_once
from stage5_ops.automation.job_pages.definition import as_yaml
from stage5_ops.automation.job_pages.lookup import find_job, id_of, jobs_of, unknown
from stage5_ops.automation.jobs.documents import JobDocument
from stage5_ops.automation.jobs.errors import InvalidJob, NeedsAdmin
from stage5_ops.automation.jobs.mistakes import mistakes_in
from stage5_ops.automation.jobs.model import Job
from stage5_ops.console.page_request import FlashMessage, PageRequest
from stage5_ops.console.sources import refuse_if_from_git
from stage5_ops.console.text_diff import changes
from stage5_ops.console.translation import translated

EXAMPLE = """\
jobId: hello
description: Greets somebody
params:
  name: {type: text, default: world}
  day: {type: date, default: today}
task:
  content: |
    echo "Hello, $PARAM_NAME. It is $PARAM_DAY."
# schedule: {cron: "30 2 * * *", timezone: UTC}
"""
NEW = "0"
"""The revision of a job that must not exist yet."""
WARNINGS = 3
"""How many are shown. They must fit into a cookie."""
_LINE = re.compile(r"(?:\(|read: )line (\d{1,9})\b")


@dataclass(frozen=True, slots=True)
class Draft:
    """What the editor contains. `job_id` is '' for a new job; `revision` is the one that the text replaces."""

    text: str
    job_id: str = ""
    revision: str = NEW


def new(visit: PageRequest) -> Response:
    """Show the editor with an example."""
    return _editor(visit, Draft(EXAMPLE))


def edit(visit: PageRequest) -> Response:
    """Show the editor with a job."""
    job = find_job(visit)
    refuse_if_from_git(visit, job)
    return _editor(visit, Draft(as_yaml(visit, job), job["jobId"], str(job["revision"])))


def save(visit: PageRequest) -> Response:
    """Store the job, unless somebody else has changed it. Otherwise, show the same text again with the error."""
    draft, jobs = Draft(with_unix_lines(request.form.get("text", ""))), jobs_of(visit)
    if "job_id" in visit.path:
        draft = replace(draft, job_id=id_of(visit), revision=_sent_revision())
    try:
        job_id, job = _parse(visit, draft)
        if draft.job_id:
            refuse_if_from_git(visit, jobs.job(job_id))
        saved = retry_once(lambda: jobs.put_job(job_id, job, visit.by, draft.revision, None, visit.may("admin")))
    except NeedsAdmin as error:
        return _editor(visit, draft, 403, str(error))
    except (Rejected, Unavailable) as error:
        return _editor(visit, draft, 422 if isinstance(error, Rejected) else 503, str(error))
    if not saved.answer.done:
        return _conflict(visit, draft, job_id, jobs.job(job_id))
    warnings = _warnings(visit, draft, job)
    if saved.answer is Answer.SAME:
        return visit.then(f"/jobs/{job_id}", FlashMessage("save.SAME", "note"), *warnings)
    revision = (saved.document or {}).get("revision", "")
    return visit.then(f"/jobs/{job_id}", FlashMessage("jobs.saved", values={"n": revision}), *warnings)


def delete(visit: PageRequest) -> Response:
    """Delete the job, unless somebody else has changed it. Its runs stay."""
    job = find_job(visit)
    refuse_if_from_git(visit, job)
    job_id, revision = job["jobId"], _sent_revision()
    try:
        answer = retry_once(lambda: jobs_of(visit).delete_job(job_id, visit.by, revision, visit.may("admin")))
    except Rejected as error:
        refused = FlashMessage("jobs.delete-refused", "note", {"why": translated(str(error), visit.words)[:1000]})
        return visit.then(f"/jobs/{job_id}/definition", refused)
    if answer is Answer.NOT_FOUND:
        raise unknown(job_id)
    if not answer.done:
        return visit.then(f"/jobs/{job_id}/definition", FlashMessage("jobs.not-deleted", "note"))
    return visit.then("/jobs", FlashMessage("jobs.deleted", values={"id": job_id}))


def _sent_revision() -> str:
    """Return the revision of the form. It is never '', which would replace any revision."""
    sent = request.form.get("revision", "")
    return sent if re.fullmatch("[0-9]{1,15}", sent) else NEW


def _parse(visit: PageRequest, draft: Draft) -> tuple[str, Job]:
    """Return the id and the job in the text. Raises InvalidJob."""
    documents = parse_typed_documents(draft.text, "the text", InvalidJob)
    if len(documents) != 1 or not isinstance(documents[0], dict):
        raise InvalidJob(visit.words("jobs.one-job"))
    job = Job.of(documents[0])
    if not (job_id := job.job_id or draft.job_id):
        raise InvalidJob(visit.words("jobs.one-job"))
    if draft.job_id not in ("", job_id):
        raise InvalidJob(visit.words("jobs.other-id", id=draft.job_id))
    return job_id, job


def _warnings(visit: PageRequest, draft: Draft, job: Job) -> list[FlashMessage]:
    (values,) = parse_typed_documents(draft.text, "the text", InvalidJob)
    found = (
        (one.line(values, draft.text), translated(one.message, visit.words)) for one in mistakes_in(job)[:WARNINGS]
    )
    return [FlashMessage("jobs.mistake", "note", {"line": line, "why": why[:300]}) for line, why in found]


def _conflict(visit: PageRequest, draft: Draft, job_id: str, current: JobDocument | None) -> Response:
    """Show what somebody else did. The user has then seen it, so the next save replaces it."""
    if not draft.job_id:
        return _editor(visit, draft, 409, visit.words("jobs.exists", id=job_id))
    if current is None:
        return _editor(visit, replace(draft, revision=NEW), 412, visit.words("jobs.deleted-meanwhile"))
    opened = jobs_of(visit).job(job_id, int(draft.revision)) if int(draft.revision) else None
    return _editor(
        visit,
        replace(draft, revision=str(current["revision"])),
        412,
        visit.words("jobs.conflict", n=current["revision"]),
        changes=list(changes(as_yaml(visit, opened) if opened else draft.text, as_yaml(visit, current))),
    )


def _editor(visit: PageRequest, draft: Draft, status: int = 200, wrong: str = "", **values: Any) -> Response:
    named = _LINE.search(wrong)
    line = int(named[1]) if named and int(named[1]) <= draft.text.count("\n") + 1 else 0
    return visit.page("job-editor.html", status, live=False, draft=draft, wrong=wrong, line=line, **values)
