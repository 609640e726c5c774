"""A run and its reference, to and from JSON."""

import pytest

from common.domain.status import Status
from common.store.keys import Keys
from stage5_ops.automation.jobs.api_models import JobRunBrief, JobRunShown
from stage5_ops.base.runs import KINDS, Kind, Run, RunRef

pytestmark = pytest.mark.long

TIMES = ("2027-01-07T06:00:00.000Z", "2027-01-07T06:00:01.000Z", "2027-01-07T06:00:03.500Z")


@pytest.mark.parametrize("kind", KINDS)
def test_a_reference_is_read_back_from_each_of_its_forms(kind: Kind) -> None:
    ref = RunRef(kind, "night:1")
    assert RunRef.parse(ref.member) == RunRef.of(ref.document()) == ref
    assert ref.key(Keys()) == ref.member


def test_the_run_of_a_task_in_a_workflow_is_the_workflow() -> None:
    assert RunRef.of({"taskId": "w.a", "workflowId": "w"}) == RunRef("workflow", "w")
    assert RunRef.of({"taskId": "a", "workflowId": None}) == RunRef("task", "a")
    assert RunRef.find({"taskId": None, "workflowId": None}) is None


@pytest.mark.parametrize(
    "run",
    [
        Run(RunRef("workflow", "w"), Status.SUCCESS, finished_at=TIMES[2], deleted=True),
        Run(RunRef("task", "t"), Status.FAILED, *TIMES, False, True, "EXIT_CODE", 3, "", 2, {"top": 3}, "ann"),
    ],
)
def test_a_run_is_sent_as_the_api_describes_it_and_read_back(run: Run) -> None:
    for model, document in ((JobRunBrief, run.brief()), (JobRunShown, run.document())):
        assert model.model_validate(document).model_dump(by_alias=True, exclude_unset=True) == document
    assert Run.of(run.document()) == run
