"""The page that shows a rerun before it starts, and the advice on the page of a failed run."""

from collections.abc import Sequence
from contextlib import suppress
from typing import NamedTuple
from uuid import uuid4

from flask import Response, request

from common.domain.errors import AlreadyDone, DtsError, Rejected
from common.domain.status import Status
from common.features.operations.declarations import retry_once, role_of
from common.features.queries.answers import TaskDocument
from common.features.workflows.answers import WorkflowDocument
from common.features.workflows.steps import first_failure, step_name
from stage4_api.api.handling.requests import parse_path
from stage4_api.api.more_routes.workflow_models import StepListing
from stage4_api.api.more_routes.workflows import read_steps
from stage5_ops.automation.jobs.console.questions import operator_may_insist, retry_warnings, wants_followers
from stage5_ops.automation.jobs.console.revisions import newer_success
from stage5_ops.automation.jobs.operations import StoreJobs
from stage5_ops.automation.open_work.console.questions import needs_no_retry
from stage5_ops.automation.open_work.operations import StoreOpenWork
from stage5_ops.automation.reruns.from_step.documents import RerunStart
from stage5_ops.automation.reruns.from_step.operations import Reruns
from stage5_ops.automation.reruns.operations import StoreRetries
from stage5_ops.base.runs import Run
from stage5_ops.console.page_request import FlashMessage, PageRequest, PageRoute


class Advice(NamedTuple):
    """`way` is `retry`, `again` or `rerun`, or '' if none is advisable."""

    way: str = ""
    warnings: Sequence[str] = ()


def show_rerun(visit: PageRequest) -> Response:
    """Show what a run from the steps in `?from=` would do, or why it is refused."""
    return _page(visit, request.args.getlist("from"))


@operator_may_insist
def start_rerun(visit: PageRequest) -> Response:
    """Start the run that was shown. A second click sends the same request, and leads to the same run."""
    steps = request.form.getlist("from")
    request_id = request.form.get("request", "")[:200] or uuid4().hex
    revision = request.form.get("revision", 0, type=int)
    reruns = Reruns.on(visit.context.service)
    followers = wants_followers()
    try:
        started = retry_once(lambda: reruns.rerun(_run_id(visit), steps, visit.by, request_id, revision, followers))
    except AlreadyDone:
        raise
    except Rejected as error:
        return _page(visit, steps, str(error))
    if started is None:
        return _page(visit, steps)
    return visit.then(f"/workflows/{started['workflowId']}", FlashMessage("rerun.started"))


def retry_advice(visit: PageRequest, document: TaskDocument | WorkflowDocument) -> Advice:
    """Return how to go on after a run that has failed or was cancelled."""
    run = Run.of(document)
    with suppress(DtsError):
        states = StoreOpenWork.on(visit.context.service).done_by([run.ref.member])
        if any(map(needs_no_retry, states.values())):
            return Advice()
        if warnings := retry_warnings(visit, [run.ref]).get(run.ref):
            return Advice(warnings=warnings)
        # Whoever has cancelled a run may have meant it, and an old rollout would undo a newer one.
        if run.status is Status.CANCELLED or (document.get("each") and newer_success(visit, run)):
            return Advice()
        job = StoreJobs.on(visit.context.service).job(newest_job_id(visit, run)) if run.job_id else None
        if not job or (job["jobId"], job["revision"]) == (run.job_id, run.revision):
            return Advice("retry")
        # A retry would not get the change, which is probably the fix. But a new run would not continue a parent.
        if not document.get("parent"):
            return Advice("rerun" if "steps" in document and not document.get("each") else "again")
    return Advice()


def newest_job_id(visit: PageRequest, run: Run) -> str:
    """Return the id that the job of a run has now, or '' if it has no job."""
    with suppress(DtsError):
        return run.job_id and StoreRetries.on(visit.context.service).newest_job_id(run.job_id)
    return run.job_id


def failed_steps(run: WorkflowDocument) -> list[str]:
    """Return the steps that have failed."""
    return [step_name(step["name"]) for step in run["steps"] if first_failure([step])]


def accepted_starts(visit: PageRequest, run: Run, choices: Sequence[Sequence[str]]) -> list[RerunStart]:
    """Return for each choice of steps from where a new run can start. If the store can't tell, it is left as it is."""
    with suppress(DtsError):
        if starts := Reruns.on(visit.context.service).rerun_starts(run.ref.id, choices):
            return starts
    return [RerunStart(steps=list(steps), refusal="") for steps in choices]


def _page(visit: PageRequest, steps: list[str], refusal: str = "") -> Response:
    service = visit.context.service
    run = read_steps(visit.context, _run_id(visit), StepListing())
    summary = Run.of(run)
    status = 409 if refusal else 200
    plan = None
    try:
        plan = Reruns.on(service).plan_rerun(summary.ref.id, steps) if steps else None
    except Rejected as error:
        refusal = str(error)
    job_id = newest_job_id(visit, summary)
    job = StoreJobs.on(service).job(job_id) if job_id else None
    names = list(job["workflow"]["tasks"]) if job and job["workflow"] else []
    alone = accepted_starts(visit, summary, [[name] for name in names])
    added = accepted_starts(visit, summary, [[*steps, name] for name in names]) if steps else []
    return visit.page(
        "rerun.html",
        status,
        summary=summary,
        newest_job_id=job_id,
        names=names,
        only_from={name: start["steps"] for name, start in zip(names, alone, strict=True)},
        also_from={name: start["steps"] for name, start in zip(names, added, strict=False)},
        earlier={step["name"]: step for step in run["steps"]},
        chosen=steps,
        followed=wants_followers(),
        plan=plan,
        refusal=refusal,
        request_id=uuid4().hex,
    )


def _run_id(visit: PageRequest) -> str:
    return parse_path({"workflowId": visit.path["workflow_id"]})["workflowId"]


PAGES = [
    PageRoute("GET", "/workflows/<workflow_id>/rerun", role_of(Reruns.plan_rerun), show_rerun),
    PageRoute("POST", "/workflows/<workflow_id>/rerun", role_of(Reruns.rerun), start_rerun),
]
