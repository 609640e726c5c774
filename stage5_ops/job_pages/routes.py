"""Internal. A job's year in the REST API."""

from stage4_api.api.operation_routes import plain_route
from stage4_api.api.problems import NOT_FOUND
from stage4_api.api.routes import ApiModel, ResponseSpec
from stage5_ops.job_pages.operations import StoreJobYear
from stage5_ops.jobs.api_models import IDS


class JobDay(ApiModel):
    """The ended runs that were created on one day. `meanSeconds` is the duration of the successful ones."""

    day: str
    succeeded: int
    failed: int
    cancelled: int
    mean_seconds: float | None


class JobLastRun(ApiModel):
    """The newest ended run. `timesUsual` is set if it took at least twice as long as usual, and 5 seconds longer."""

    task_id: str | None = None
    workflow_id: str | None = None
    seconds: float
    usual_seconds: float | None
    times_usual: float | None


class JobYear(ApiModel):
    """A job over twelve months. `days` has only days with runs, oldest first; it is null without an archive."""

    timezone: str
    first_day: str
    last_day: str
    days: list[JobDay] | None
    last_run: JobLastRun | None


ROUTES = [
    plain_route(StoreJobYear.job_year, ResponseSpec("The year.", JobYear), problems=(NOT_FOUND,), ids=IDS, tag="jobs")
]
