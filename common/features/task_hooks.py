"""What the features add to a task. The core's types use the features only through this module.

It imports their declarations and records, but none of their stores or operations.
"""

from collections.abc import Callable, Mapping
from operator import attrgetter
from typing import Self

from pydantic import Field, field_validator
from pydantic.alias_generators import to_camel

from common.domain.parsing.field_types import USUAL
from common.domain.parsing.names import ProjectId
from common.domain.task_fields import declarations
from common.domain.task_options import (
    CallFields,
    NeedsFields,
    PlacementFields,
    ProcessFields,
    ReuseFields,
    TimingFields,
)
from common.features.notifications.fields import NotifyFields, check_not_hidden
from common.features.notifications.receivers import NotifyValue
from common.features.stage5.attempt_paths import NO_PATHS, AttemptPaths
from common.features.stage5.fields import STAGE_5_VALUES, AccessFields, HttpFields, ServerFields
from common.features.stage5.files import check_projects
from common.features.stage5.http_call import check_parameters
from common.features.stage5.jobs.job_run import JobRun, MayBeRun
from common.features.stage5.state import Stage5State
from common.features.stage5.teams.projects import PROJECT_FIELD, Ownership, project_fields

__all__ = ["NO_PATHS", "AllFields", "AttemptPaths", "JobRun", "Ownership", "RequestFields", "Stage5State"]


class AllFields(
    HttpFields,
    CallFields,
    ServerFields,
    ReuseFields,
    AccessFields,
    NotifyFields,
    NeedsFields,
    ProcessFields,
    TimingFields,
    PlacementFields,
):
    """The fields of a task. Their JSON names are camelCase; unknown fields and wrong types are refused."""

    # The fields of the last base come first. Digests depend on that order, so never change it.


DECLARED = declarations(AllFields)
CHILD_RULES = {to_camel(name): rules.child for name, rules in DECLARED.items()}
STAGE_5_FIELDS: Mapping[str, Callable[[AllFields], object]] = {
    **{
        to_camel(name): attrgetter(name)
        for name, rules in DECLARED.items()
        if rules.stage == 5 and rules.read_by != "servers"
    },
    **STAGE_5_VALUES,
}
"""The fields, or values of fields, that only agents of stage 5 support, each with a test whether a task uses it."""


def stage_5_fields_used(spec: AllFields) -> list[str]:
    """Return the STAGE_5_FIELDS of this task."""
    return [name for name, used in STAGE_5_FIELDS.items() if used(spec)]


class RequestFields(AllFields, MayBeRun):
    """What the features add to a Submission."""

    project: ProjectId = Field(default="", description=PROJECT_FIELD)

    @field_validator("notify")
    @classmethod
    def _headers_given(cls, notify: NotifyValue | None) -> NotifyValue | None:
        return check_not_hidden(notify)

    def _check_http(self) -> None:
        super()._check_http()
        check_parameters(self.http, self.kwargs)

    def _check_dependencies(self) -> None:
        super()._check_dependencies()
        check_projects({"": self})

    def _as_digested(self, task_id: str | None) -> tuple[Self, str]:
        """Return the request without what its parent may change, and the suffix that ties a digest to its project."""
        request = self
        if self.files and self.is_by_task:
            request = request.model_copy(update={"files": ""})
        if self.priority != USUAL and self._inherits_priority(task_id):
            request = request.model_copy(update={"priority": USUAL})
        if self.env and self.is_by_task:
            request = request.model_copy(update={"env": self._own_env(task_id, self.env)})
        if project_fields(self.project):
            return request, f"@{self.project}"
        return request, ""
