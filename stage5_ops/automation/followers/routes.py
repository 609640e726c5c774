"""The followers of a job in the REST API."""

from stage4_api.api.handling.answer_models import fields_from
from stage4_api.api.handling.operation_routes import plain_route
from stage4_api.api.handling.problems import NOT_FOUND
from stage4_api.api.handling.routes import ApiModel, ResponseSpec
from stage5_ops.automation.followers import documents
from stage5_ops.automation.followers.operations import StoreFollowers
from stage5_ops.automation.jobs.api_models import IDS


@fields_from(documents.Follower)
class JobFollower(ApiModel):
    """A job that starts `after` another one. `when` is success, failure or always."""


@fields_from(documents.FollowerList)
class JobFollowers(ApiModel):
    """Each follower comes before its own followers. A runner gets only its own jobs."""

    followers: list[JobFollower]


ROUTES = [
    plain_route(
        StoreFollowers.job_followers,
        ResponseSpec("The followers.", JobFollowers),
        problems=(NOT_FOUND,),
        ids=IDS,
        tag="jobs",
    )
]
