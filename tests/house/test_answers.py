"""The typed answers have the fields that the OpenAPI document describes."""

from pydantic import BaseModel

from common.features.queries.answers import BulkResult, TaskChange, TaskDocument
from common.features.stage5.jobs.answers import JobRunDocument
from common.features.workflows.answers import StepDocument, WorkflowDocument
from stage4_api.api import models
from stage4_api.api.workflow_models import WorkflowShown, WorkflowStep
from stage5_ops.automation.approvals.answers import CoveredTask, RequestDocument
from stage5_ops.automation.approvals.routes import ApprovalRequest, ApprovedCommand


def keys_of(model: type[BaseModel]) -> set[str]:
    return set(model.model_json_schema()["properties"])


def test_answers_have_the_keys_of_their_models() -> None:
    assert set(JobRunDocument.__annotations__) == keys_of(models.JobRun)
    assert set(StepDocument.__annotations__) == keys_of(WorkflowStep)
    assert set(WorkflowDocument.__annotations__) == keys_of(WorkflowShown) | {"steps", "failedTask", "agents"}
    assert set(RequestDocument.__annotations__) == keys_of(ApprovalRequest)
    assert set(BulkResult.__annotations__) == keys_of(models.Item)
    assert set(TaskChange.__annotations__) == keys_of(models.Cancelled)
    # A new field of a task need not be declared in these.
    assert set(TaskDocument.__annotations__) <= keys_of(models.Task)
    assert set(CoveredTask.__annotations__) <= keys_of(ApprovedCommand)
