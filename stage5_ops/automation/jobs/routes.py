"""Jobs in the REST API: write and read them. The routes of their runs are in run_routes.py."""

from common.domain.errors import InvalidJob
from common.domain.status import Answer
from common.features.operations.declarations import role_of
from common.features.schedules.timetable import LARGEST
from stage4_api.api.handling import problems
from stage4_api.api.handling.operation_routes import plain_route, route_for
from stage4_api.api.handling.preconditions import IF_MATCH, PRECONDITIONS, conflict, expected_revision
from stage4_api.api.handling.problems import NOT_FOUND, Problem
from stage4_api.api.handling.routes import (
    Body,
    Context,
    Reply,
    Request,
    ResponseSpec,
    Route,
    hides_urls,
    retry_once,
    shows_urls_of,
)
from stage4_api.api.more_routes.schedules import PREFER_EFFECTIVE, preferred_fields
from stage5_ops.automation.jobs import api_models as models
from stage5_ops.automation.jobs.api_models import IDS, LOCATION, no_job
from stage5_ops.automation.jobs.documents import JobDocument
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.operations import PATH, StoreJobs
from stage5_ops.automation.jobs.parameters import Parameter
from stage5_ops.automation.jobs.run_routes import RUN_ROUTES
from stage5_ops.automation.jobs.unfinished import actual_removal
from stage5_ops.automation.jobs.values import params_schema


def list_jobs(context: Context, request: Request) -> Reply:
    """List the jobs, sorted by id, each with its last runs and its next time."""
    query = request.query
    jobs = StoreJobs.on(context.service)
    selection = (query.limit, query.cursor, query.search, query.failing == "true")
    if query.containing:
        urls_of = sorted(shows_urls_of.get()) if hides_urls.get() else None
        page = dict(jobs.jobs_containing(query.containing, *selection, urls_of))
    else:
        page = dict(jobs.jobs(*selection))
    page["nextCursor"] = page.pop("cursor") or None
    return Reply(page)


def get_job(context: Context, request: Request) -> Reply:
    """Get a job, its next time and its last runs; with `revision`, its definition as it was then."""
    return Reply(_job(context, request))


def get_job_schema(context: Context, request: Request) -> Reply:
    """Get the JSON Schema of the `params` that a run of this job takes."""
    job = _job(context, request)
    parameters = {name: Parameter.model_validate(one) for name, one in job["params"].items()}
    about = {"title": job.get("title") or job["jobId"]}
    if job["description"]:
        about["description"] = job["description"]
    return Reply(params_schema(parameters) | about)


def put_job(context: Context, request: Request) -> Reply:
    """Create or replace a job. If it has changed, it gets a new revision; runs that exist keep theirs. Only admins may
    write a job that has secrets, an approval or a hook, or had one so far.
    """
    job_id, jobs = request.path["jobId"], StoreJobs.on(context.service)
    if request.body.job_id not in (None, job_id):
        detail = f"jobId: it is {request.body.job_id!r} in the body, but {job_id!r} in the path; use one id"
        raise Problem(problems.INVALID_JOB, detail)
    seen = _seen(context, request)
    changed = retry_once(lambda: jobs.put_job(job_id, request.body, request.actor, seen, admin=request.admin))
    if changed.document is None:
        raise conflict(request, no_job(job_id))
    if not changed.answer.done:
        raise conflict(request, _changed(job_id, changed.document["revision"]))
    document = {**changed.document, **preferred_fields(request, changed)}
    return Reply(document, 201 if changed.created else 200, {"Location": PATH.format(jobId=job_id)})


def delete_job(context: Context, request: Request) -> Reply:
    """Delete a job. Its runs stay: running ones continue, and those that have not started are cancelled. Only admins
    may delete a job that has secrets, an approval or a hook.
    """
    job_id, jobs = request.path["jobId"], StoreJobs.on(context.service)
    seen = _seen(context, request)
    removal = jobs.preview_delete_job(job_id, seen, admin=request.admin)
    if not request.query.dry_run:
        answer = retry_once(lambda: jobs.delete_job(job_id, request.actor, seen, admin=request.admin))
        if answer is Answer.OK:
            removal = actual_removal(jobs, job_id, removal)
    elif removal["refusal"]:
        raise InvalidJob(removal["refusal"])
    else:
        answer = Answer(removal["answer"])
    if answer is Answer.OK:
        names = ("cancelledRuns", "continuingRuns", "endsPlannedWork")
        effects = {name: value for name, value in removal.items() if name in names and value}
        return Reply({"jobId": job_id, **effects})
    now = jobs.job(job_id) if answer is Answer.CONFLICT else None
    raise conflict(request, _changed(job_id, now["revision"])) if now else no_job(job_id)


def _job(context: Context, request: Request) -> JobDocument:
    job_id, revision, jobs = request.path["jobId"], request.query.revision, StoreJobs.on(context.service)
    if found := jobs.job(job_id, revision):
        return found
    if revision and (now := jobs.job(job_id)):
        detail = (
            f"the job {job_id!r} has no revision {revision}, or no longer keeps it; the newest is {now['revision']}"
        )
        raise Problem(NOT_FOUND, detail)
    raise no_job(job_id)


def _seen(context: Context, request: Request) -> str:
    asked = "" if request.query.revision is None else str(request.query.revision)
    return expected_revision(request, lambda: StoreJobs.on(context.service).job(request.path["jobId"]), asked)


def _changed(job_id: str, revision: int) -> Problem:
    detail = f"the job {job_id!r} has revision {revision} now; read it again before you change it"
    return Problem(problems.JOB_CHANGED, detail, revision=revision)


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
        headers=PREFER_EFFECTIVE | PRECONDITIONS,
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
        {200: ResponseSpec("The job is deleted, or it was a dry run.", models.JobDeleted)},
        headers=IF_MATCH,
        query=models.JobDeletion,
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
    *RUN_ROUTES,
]
