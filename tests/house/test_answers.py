"""The typed answers have the fields that the OpenAPI document describes."""

import pytest
from pydantic import BaseModel

from common.features.audit.entry import AuditDocument
from common.features.queries.answers import BulkResult, MatchDocument, SearchPage, TaskChange, TaskDocument
from common.features.schedules.answers import ScheduleDocument
from common.features.schedules.schedule import Schedule
from common.features.stage5.jobs.answers import JobRunDocument
from common.features.workflows.answers import StepDocument, WorkflowDocument
from dts_client.apply_types import ApplyBody, ApplyReport, ChangedObject, SourceFile
from dts_client.artifacts import FileList
from stage4_api.api.handling import models
from stage4_api.api.more_routes.audit import AuditEntry
from stage4_api.api.more_routes.schedule_models import ScheduleListed
from stage4_api.api.more_routes.workflow_models import WorkflowShown, WorkflowStep
from stage5_ops.automation.apply.models import AppliedChange, AppliedFile, ApplyRequest, ApplyResult
from stage5_ops.automation.approvals.answers import CoveredTask, RequestDocument
from stage5_ops.automation.approvals.routes import ApprovalRequest, ApprovedCommand
from stage5_ops.history.artifacts.documents import Artifacts
from stage5_ops.history.log_search.routes import OutputMatch, OutputMatches

pytestmark = pytest.mark.long


def keys_of(model: type[BaseModel]) -> set[str]:
    return set(model.model_json_schema()["properties"])


def test_answers_have_the_keys_of_their_models() -> None:
    assert set(JobRunDocument.__annotations__) == keys_of(models.JobRun)
    assert set(StepDocument.__annotations__) == keys_of(WorkflowStep)
    assert set(WorkflowDocument.__annotations__) == keys_of(WorkflowShown) | {"steps", "failedTask", "agents"}
    assert set(RequestDocument.__annotations__) == keys_of(ApprovalRequest)
    assert set(BulkResult.__annotations__) == keys_of(models.Item)
    assert set(TaskChange.__annotations__) == keys_of(models.Cancelled)
    assert set(AuditDocument.__annotations__) == keys_of(AuditEntry)
    assert set(MatchDocument.__annotations__) == keys_of(OutputMatch)
    assert set(SearchPage.__annotations__) == keys_of(OutputMatches)
    assert set(ApplyBody.__annotations__) == keys_of(ApplyRequest)
    assert set(SourceFile.__annotations__) == keys_of(AppliedFile) | {"tooLarge"}
    assert set(ApplyReport.__annotations__) == set(ApplyResult.__annotations__)
    assert set(ChangedObject.__annotations__) == set(AppliedChange.__annotations__)
    assert set(ScheduleDocument.__annotations__) <= keys_of(ScheduleListed) | keys_of(Schedule) | {"source"}
    assert set(FileList.__annotations__) == set(Artifacts.__annotations__)
    # A new field of a task need not be declared in these.
    assert set(TaskDocument.__annotations__) <= keys_of(models.Task)
    assert set(CoveredTask.__annotations__) <= keys_of(ApprovedCommand)
