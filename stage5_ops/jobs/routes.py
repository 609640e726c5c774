"""Jobs in the REST API: write and read them, start runs, and list runs."""

from common.domain.errors import InvalidTask, Unanswered, Unavailable
from common.domain.schedules.schedule import ID, LARGEST
from common.domain.status import Answer, Status
from common.service.operations import Document, role_of
from stage4_api.api import problems
from stage4_api.api.operation_routes import plain_route, route_for
from stage4_api.api.problems import NOT_FOUND, Problem
from stage4_api.api.requests import json_body
from stage4_api.api.routes import Body, Context, Reply, Request, ResponseSpec, Route, retry_once
from stage4_api.api.tasks import log_outcomes
from stage5_ops.jobs import api_models as models
from stage5_ops.jobs.model import Job
from stage5_ops.jobs.operations import PATH, StoreJobs
from stage5_ops.jobs.parameters import Parameter
from stage5_ops.jobs.starting import INVALID
from stage5_ops.jobs.values import message_of, params_schema

IDS = {"jobId": (f"^{ID}$", "job")}
LOCATION = {"Location": "its address"}


def list_jobs(context: Context, request: Request) -> Reply:
    """List the jobs, sorted by id, each with its last runs and its next time."""
    query = request.query
    page = dict(StoreJobs.on(context.service).jobs(query.limit, query.cursor, query.search, query.failing == "true"))
    page["nextCursor"] = page.pop("cursor") or None
    return Reply(page)


def get_job(context: Context, request: Request) -> Reply:
    """Get a job, its next time and its last runs; with `revision`, its definition as it was then."""
    return Reply(_job(context, request))


def get_job_schema(context: Context, request: Request) -> Reply:
    """Get the JSON Schema of the `params` that a run of this job takes."""
    job = _job(context, request)
    parameters = {name: Parameter.model_validate(one) for name, one in job["params"].items()}
    about = {"title": job["jobId"]} | ({"description": job["description"]} if job["description"] else {})
    return Reply(params_schema(parameters) | about)


def put_job(context: Context, request: Request) -> Reply:
    """Create or replace a job. If it has changed, it gets a new revision; runs that exist keep theirs. Only admins may
    write a job that has secrets, or had them so far.
    """
    job_id, jobs = request.path["jobId"], StoreJobs.on(context.service)
    if request.body.job_id not in (None, job_id):
        detail = f"jobId: it is {request.body.job_id!r} in the body, but {job_id!r} in the path; use one id"
        raise Problem(problems.INVALID_JOB, detail)
    changed = retry_once(lambda: jobs.put_job(job_id, request.body, request.by, _seen(request), admin=request.admin))
    if changed.document is None:
        raise _none(job_id)
    if not changed.answer.done:
        raise _changed(changed.document)
    return Reply(changed.document, 201 if changed.created else 200, {"Location": PATH.format(jobId=job_id)})


def delete_job(context: Context, request: Request) -> Reply:
    """Delete a job. Its runs stay, and running ones continue. Only admins may delete a job that has secrets."""
    job_id, jobs = request.path["jobId"], StoreJobs.on(context.service)
    answer = retry_once(lambda: jobs.delete_job(job_id, request.by, _seen(request), admin=request.admin))
    if answer is Answer.OK:
        return Reply({"jobId": job_id})
    now = jobs.job(job_id) if answer is Answer.CONFLICT else None
    raise _changed(now) if now else _none(job_id)


def run_job(context: Context, request: Request) -> Reply:
    """Start a run of a job. When this is answered, its task or workflow is stored. To repeat the request safely after
    a lost answer, send a requestId: the same run is then returned, with 200.
    """
    job_id, request_id, run_id = request.path["jobId"], request.body.request_id or "", context.ids.new()
    start = StoreJobs.on(context.service).run_job
    try:
        run = retry_once(lambda: start(job_id, request.body.params, request.by, request_id, run_id))
        _check_started(run, job_id)
        # An id that was made here was never answered before, so the run is new to the client.
        new = run["answer"] == Answer.OK or not request_id
        document = _started(context, run, new=new)
    except Unanswered as error:
        advice = ": start it again with the same requestId" if request_id else f", with the id {run_id}"
        raise Problem(problems.UNANSWERED, f"{error}. The run may exist{advice}") from error
    kind = "task" if "taskId" in run else "workflow"
    log_outcomes(f"started as a run of {job_id}", request, [(Answer(run["answer"]), run[f"{kind}Id"])])
    return Reply(document, 201 if new else 200, {"Location": f"/api/v1/{kind}s/{run[f'{kind}Id']}"})


def list_job_runs(context: Context, request: Request) -> Reply:
    """List the runs of a job, newest first. A workflow is one run."""
    job_id = request.path["jobId"]
    try:
        page = StoreJobs.on(context.service).job_runs(job_id, request.query.limit, request.query.cursor)
    except InvalidTask as error:
        raise Problem(problems.BAD_QUERY, str(error), parameter="cursor") from error
    if page is None:
        raise _none(job_id)
    return Reply({"runs": page["runs"], "nextCursor": page["cursor"] or None})


def _check_started(run: Document, job_id: str) -> None:
    """Raise Problem unless the run exists."""
    if run["answer"] == INVALID:
        raise Problem(problems.INVALID_PARAMS, message_of(run["problems"]), params=run["problems"])
    if run["answer"] == Answer.NOT_FOUND:
        raise _none(job_id)
    if run["answer"] == Answer.CONFLICT:
        detail = "this requestId has started a run with other parameters; use a new requestId for a new run"
        raise Problem(problems.ID_TAKEN, detail)
    if run["answer"] == Answer.FULL:
        raise problems.REFUSED["submit", Answer.FULL].problem()


def _started(context: Context, run: Document, *, new: bool) -> Document:
    document = {name: run[name] for name in ("taskId", "workflowId", "warning", "each") if name in run}
    if new:
        return document | {"status": Status.PENDING}
    try:
        if "taskId" in run:
            status = context.progress(run["taskId"]).status
        else:
            status = (context.service.workflow(run["workflowId"]) or {}).get("status", Status.PENDING)
    except Unavailable as error:
        # The run is stored, so the answer must not be "nothing was done".
        raise Unanswered(str(error)) from error
    return document | {"status": status, "existed": True}


def _job(context: Context, request: Request) -> Document:
    job_id, revision, jobs = request.path["jobId"], request.query.revision, StoreJobs.on(context.service)
    if found := jobs.job(job_id, revision):
        return found
    if revision and (now := jobs.job(job_id)):
        detail = (
            f"the job {job_id!r} has no revision {revision}, or no longer keeps it; the newest is {now['revision']}"
        )
        raise Problem(NOT_FOUND, detail)
    raise _none(job_id)


def _seen(request: Request) -> str:
    return "" if request.query.revision is None else str(request.query.revision)


def _changed(job: Document) -> Problem:
    detail = f"the job {job['jobId']!r} has revision {job['revision']} now; read it again before you change it"
    return Problem(problems.JOB_CHANGED, detail, revision=job["revision"])


def _none(job_id: str) -> Problem:
    return Problem(NOT_FOUND, f"there is no job {job_id!r}")


ROUTES = [
    route_for(
        StoreJobs.jobs,
        list_jobs,
        {200: ResponseSpec("A page of jobs.", models.JobPage)},
        query=models.JobListing,
        tag="jobs",
    ),
    route_for(
        StoreJobs.put_job,
        put_job,
        {
            201: ResponseSpec("The job is created.", models.JobShown, headers=LOCATION),
            200: ResponseSpec("The job is replaced, or was the same already.", models.JobShown, headers=LOCATION),
        },
        query=models.JobRevisionSeen,
        body=Body(Job, Job.parse_document, LARGEST),
        problems=(problems.INVALID_JOB, problems.JOB_CHANGED, NOT_FOUND),
        ids=IDS,
        tag="jobs",
    ),
    route_for(
        StoreJobs.job,
        get_job,
        {200: ResponseSpec("The job.", models.JobShown)},
        query=models.JobRevisionAsked,
        problems=(NOT_FOUND, problems.INVALID_JOB),
        ids=IDS,
        tag="jobs",
    ),
    route_for(
        StoreJobs.delete_job,
        delete_job,
        {200: ResponseSpec("The job is deleted.", models.JobDeleted)},
        query=models.JobRevisionSeen,
        problems=(NOT_FOUND, problems.JOB_CHANGED, problems.INVALID_JOB),
        ids=IDS,
        tag="jobs",
    ),
    plain_route(
        StoreJobs.job_revisions,
        ResponseSpec("Its revisions.", models.JobRevisions),
        lambda found, _: {"revisions": found},
        named="listJobRevisions",
        problems=(NOT_FOUND,),
        ids=IDS,
        tag="jobs",
    ),
    Route(
        method="GET",
        path=f"{PATH}/schema",
        role=role_of(StoreJobs.job),
        handler=get_job_schema,
        answers={200: ResponseSpec("The schema.", models.JobParamsSchema)},
        query=models.JobRevisionAsked,
        problems=(NOT_FOUND, problems.INVALID_JOB),
        ids=IDS,
        tag="jobs",
    ),
    route_for(
        StoreJobs.run_job,
        run_job,
        {
            201: ResponseSpec("The run is stored.", models.JobRunStarted, headers=LOCATION),
            200: ResponseSpec("This requestId has started it before.", models.JobRunStarted, headers=LOCATION),
        },
        body=json_body(models.JobRunRequest, LARGEST, optional=True),
        problems=(
            *(problems.INVALID_PARAMS, problems.INVALID_BODY, problems.INVALID_TASK, problems.INVALID_WORKFLOW),
            *(problems.INVALID_JOB, problems.ID_TAKEN, problems.QUEUE_FULL, NOT_FOUND),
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
]
