"""A job's year in the REST API."""

from stage4_api.api.handling.operation_routes import plain_route
from stage4_api.api.handling.problems import NOT_FOUND
from stage4_api.api.handling.routes import ResponseSpec
from stage5_ops.automation.jobs.api_models import IDS
from stage5_ops.automation.jobs.console.operations import JobYear, StoreJobYear

ROUTES = [
    plain_route(StoreJobYear.job_year, ResponseSpec("The year.", JobYear), problems=(NOT_FOUND,), ids=IDS, tag="jobs")
]
