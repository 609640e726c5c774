"""Internal. A job's year in the REST API."""

from stage4_api.api.operation_routes import plain_route
from stage4_api.api.problems import NOT_FOUND
from stage4_api.api.routes import ResponseSpec
from stage5_ops.automation.job_pages.operations import JobYear, StoreJobYear
from stage5_ops.automation.jobs.api_models import IDS

ROUTES = [
    plain_route(StoreJobYear.job_year, ResponseSpec("The year.", JobYear), problems=(NOT_FOUND,), ids=IDS, tag="jobs")
]
