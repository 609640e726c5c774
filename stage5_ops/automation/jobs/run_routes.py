"""The runs of jobs in the REST API: start one, wait for it, and list them."""

import re
from contextlib import suppress

from common.domain.errors import DtsError, InvalidTask, Unanswered, Unavailable
from common.domain.status import Answer, Status
from common.features.schedules.timetable import LARGEST
from common.text.phrases import in_sequence, phrase
from dts_client.run_names import NUMBER
from stage4_api.api.handling import problems
from stage4_api.api.handling.idempotency import IDEMPOTENCY_KEY, idempotency_key
from stage4_api.api.handling.long_polling import preferred_wait
from stage4_api.api.handling.operation_routes import route_for
from stage4_api.api.handling.problems import NOT_FOUND, Problem
from stage4_api.api.handling.requests import json_body, params_asked
from stage4_api.api.handling.routes import Context, Reply, Request, ResponseSpec, retry_once
from stage4_api.api.more_routes.workflows import wait_for_steps
from stage4_api.api.tasks import log_outcomes
from stage5_ops.automation.jobs import api_models as models
from stage5_ops.automation.jobs.api_models import IDS, LOCATION, no_job
from stage5_ops.automation.jobs.documents import Started
from stage5_ops.automation.jobs.operations import StoreJobs
from stage5_ops.automation.jobs.starting import INVALID
from stage5_ops.automation.jobs.values import message_of
from stage5_ops.base.runs import RunRef

_SHOWN = ("taskId", "workflowId", "warning", "each")


def run_job(context: Context, request: Request) -> Reply:
    """Start a run of a job. When this is answered, its task or workflow is stored. To repeat the request safely after
    a lost answer, send a requestId: the same run is then returned, with 200. With `Prefer: wait=N` the answer waits up
    to N seconds until the run has ended.
    """
    job_id = request.path["jobId"]
    request_id = request.body.request_id or idempotency_key(request)
    run_id = context.ids.new()
    jobs = StoreJobs.on(context.service)
    body = request.body
    try:
        started = retry_once(
            lambda: jobs.run_job(job_id, body.params, request.actor, request_id, run_id, body.followers)
        )
        run = _run_of(started, job_id)
        # An id that was made here was never answered before, so the run is new to the client.
        new = started["answer"] == Answer.OK or not request_id
        status = Status.PENDING if new else _status_now(context, run)
    except Unanswered as error:
        advice = (
            ": start it again with the same requestId or Idempotency-Key" if request_id else f", with the id {run_id}"
        )
        raise Problem(problems.UNANSWERED, f"{error}. The run may exist{advice}") from error
    log_outcomes(f"started as a run of {job_id}", request, [(Answer(started["answer"]), run.id)])
    headers = {"Location": run.api_path}
    if seconds := preferred_wait(request):
        # The run is stored, so an error only ends the wait.
        with suppress(DtsError, Problem):
            if not status.final:
                status = _status(context, run, seconds)
        headers["Preference-Applied"] = f"wait={seconds}"
    document = {name: value for name, value in started.items() if name in _SHOWN} | {"status": status}
    if "paused" in started:
        document["warning"] = in_sequence(filter(None, [started.get("warning"), started["paused"]]))
    return Reply(document, 201, headers) if new else Reply(document | {"existed": True}, 200, headers)


def list_job_runs(context: Context, request: Request) -> Reply:
    """List the runs of a job, newest first. A workflow is one run. With `param`, a page can be shorter than `limit`, or
    empty, and still have a nextCursor.
    """
    job_id = request.path["jobId"]
    params = params_asked(request.query.param)
    try:
        page = StoreJobs.on(context.service).job_runs(job_id, request.query.limit, request.query.cursor, params)
    except InvalidTask as error:
        raise Problem(problems.BAD_QUERY, str(error), parameter="cursor") from error
    if page is None:
        raise no_job(job_id)
    return Reply({"runs": page["runs"], "nextCursor": page["cursor"] or None})


def find_job_run(context: Context, request: Request) -> Reply:
    """Find a run by its number: `release#42` is /api/v1/jobs/release/runs/42. The other routes take its id."""
    run = numbered_run(context, request.path["jobId"], request.path["number"])
    return Reply(dict(run.document()), 200, {"Location": run.api_path})


def numbered_run(context: Context, job_id: str, number: str) -> RunRef:
    """Return the run that a path names. Raises Problem if there is none."""
    found = StoreJobs.on(context.service).job_run(job_id, int(number)) if re.fullmatch(NUMBER, number) else None
    if found is None:
        raise Problem(NOT_FOUND, phrase("page.no-run", "there is no run {}", f"{job_id}#{number[:100]}"))
    return RunRef.of(found)


def _run_of(started: Started, job_id: str) -> RunRef:
    """Return the run. Raises Problem if none was started."""
    if started["answer"] == INVALID:
        raise Problem(problems.INVALID_PARAMS, message_of(started["problems"]), params=started["problems"])
    if started["answer"] == Answer.NOT_FOUND:
        raise no_job(job_id)
    if started["answer"] == Answer.CONFLICT:
        detail = "this requestId has started a run with other parameters; use a new requestId or Idempotency-Key"
        raise Problem(problems.ID_TAKEN, detail)
    if started["answer"] == Answer.FULL:
        raise problems.REFUSED["submit", Answer.FULL].problem(started.get("quota", ""))
    return RunRef.of(started)


def _status_now(context: Context, run: RunRef) -> Status:
    try:
        return _status(context, run)
    except Unavailable as error:
        # The run is stored, so the answer must not be "nothing was done".
        raise Unanswered(str(error)) from error


def _status(context: Context, run: RunRef, seconds: float = 0.0) -> Status:
    """Return the status of a run when it has ended, or after so many seconds."""
    if run.kind == "workflow":
        return Status(wait_for_steps(context, run.id, seconds)["status"])
    deadline = context.clock.monotonic() + seconds
    while True:
        waited = context.wait_for_end(run.id, deadline)
        status = context.progress(run.id).status
        if status.final or not waited:
            return status


RUN_ROUTES = [
    route_for(
        StoreJobs.run_job,
        run_job,
        {
            201: ResponseSpec("The run is stored.", models.JobRunStarted, headers=LOCATION),
            200: ResponseSpec("This requestId has started it before.", models.JobRunStarted, headers=LOCATION),
        },
        body=json_body(models.JobRunRequest, LARGEST, optional=True),
        headers={"Prefer": "wait=N: wait up to N seconds (at most 60) for the run's end"} | IDEMPOTENCY_KEY,
        problems=(
            *(problems.INVALID_PARAMS, problems.INVALID_BODY, problems.INVALID_TASK, problems.INVALID_WORKFLOW),
            *(problems.INVALID_JOB, problems.ID_TAKEN, problems.ALREADY_DONE, problems.QUEUE_FULL, NOT_FOUND),
        ),
        ids=IDS,
        tag="jobs",
    ),
    route_for(
        StoreJobs.job_runs,
        list_job_runs,
        {200: ResponseSpec("A page of runs.", models.JobRunPage)},
        query=models.JobRunListing,
        problems=(NOT_FOUND,),
        ids=IDS,
        tag="jobs",
    ),
    route_for(
        StoreJobs.job_run,
        find_job_run,
        {200: ResponseSpec("Its id.", models.JobRunId, headers=LOCATION)},
        problems=(NOT_FOUND,),
        ids=IDS | {"number": (f"^{NUMBER}$", "run")},
        tag="jobs",
    ),
]
