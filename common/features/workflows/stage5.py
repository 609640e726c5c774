"""What workflows ask of stage 5. A learner can skip it."""

from collections.abc import Callable
from typing import TYPE_CHECKING, Protocol

from common.features.workflows.store import StoredWorkflow
from common.features.workflows.workflow import Workflow
from common.process.plugins import Hook
from dts_client.status import Submitted

if TYPE_CHECKING:
    from common.store.tasks import TaskStore


class Admission(Protocol):
    """The part of the admission that only workflows need. All methods raise Unavailable."""

    def check_copy(self, stored: StoredWorkflow) -> None:
        """Raise InvalidWorkflow if the workflow's project was removed, or if one of its jobs has left that project."""

    def decide_inputs(self, workflow: Workflow) -> Workflow:
        """Return the workflow with the trust of each of its tasks."""


class Jobs(Protocol):
    """Handles workflows that name jobs, with their newest revisions. All methods raise Unavailable."""

    def put_workflow(self, workflow_id: str, workflow: Workflow, by: str) -> Submitted:
        """Store the workflow with a run in place of each task that names a job. Raises InvalidWorkflow."""

    def put_copy(self, workflow_id: str, stored: StoredWorkflow, by: str, *, followers: bool = True) -> Submitted:
        """Store a new run like one that has used jobs. Raises InvalidWorkflow."""


ADMISSION = Hook[Callable[["TaskStore"], Admission]]("stage5_ops.automation.admission:Admission")
JOBS = Hook[Callable[["TaskStore"], Jobs]]("stage5_ops.automation.jobs.resolver:Resolver")
