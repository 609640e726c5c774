"""The route by which `dts retry` orders runs, and explains what has become of them. Internal."""

from pydantic import Field

from common.domain.parsing.names import TaskId
from common.features.stage5.jobs.answers import RetryCheck
from common.process.tokens import Role
from stage4_api.api.answer_models import fields_from
from stage4_api.api.problems import INVALID_BODY
from stage4_api.api.requests import MAX_BULK_SIZE, json_body
from stage4_api.api.routes import ApiModel, Context, Reply, Request, ResponseSpec, Route
from stage5_ops.automation.retry_checks.operations import StoreRetryChecks


class CheckedRuns(ApiModel):
    """The runs to check."""

    task_ids: list[TaskId] = Field(default_factory=list, max_length=MAX_BULK_SIZE)
    workflow_ids: list[TaskId] = Field(default_factory=list, max_length=MAX_BULK_SIZE)


@fields_from(RetryCheck)
class RunCheck(ApiModel):
    """What somebody who retries a run should know. Empty values mean that nothing was found."""


class RunChecks(ApiModel):
    """The tasks, and then the workflows, each in the order in which to retry them."""

    checks: list[RunCheck]


def check_runs(context: Context, request: Request) -> Reply:
    """Return for each run which other run has done its work, and why it can't start."""
    operations = StoreRetryChecks.on(context.service)
    tasks = operations.check_tasks(request.body.task_ids) if request.body.task_ids else []
    workflows = operations.check_workflows(request.body.workflow_ids) if request.body.workflow_ids else []
    return Reply({"checks": [*tasks, *workflows]})


ROUTES = [
    Route(
        method="POST",
        path="/api/v1/runs:check",
        role=Role.VIEWER,
        handler=check_runs,
        body=json_body(CheckedRuns),
        answers={200: ResponseSpec("A check for each run that exists.", RunChecks)},
        problems=(INVALID_BODY,),
        tag="tasks",
    )
]
