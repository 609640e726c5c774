"""A step as the resolver has read it, and what can be decided about it."""

import json
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any, Protocol

from common.domain.result import Reason
from common.domain.status import Status
from common.domain.task import Task
from common.domain.task_limits import CALL
from common.features.stage5.flows.references import Reference
from common.features.stage5.flows.steps import StepPlan
from common.store.codec import decode_task
from dts_client.marks import MARK
from dts_client.step_marks import escaped_constants
from stage5_ops.base.gaps import Gaps
from stage5_ops.base.store.tasks import StoredTask


@dataclass(frozen=True)
class Step:
    """An unresolved task whose needs have ended."""

    task_id: str
    fields: dict[str, str]
    """Its whole hash."""

    @cached_property
    def stored(self) -> StoredTask:
        return StoredTask(self.fields)

    @cached_property
    def task(self) -> Task:
        return decode_task(self.fields)

    @cached_property
    def plan(self) -> StepPlan:
        """If the step `takes_marks`, all constants in this plan are encoded."""
        plan = StepPlan.parse(self.stored.plan_json)
        if MARK not in self.stored.plan_json or not self._takes_marks(plan):
            return plan
        items = plan.for_each.document() if isinstance(plan.for_each, Reference) else plan.for_each
        params, items = escaped_constants(plan.params, items, plan.encoded)
        return replace(plan, params=params, for_each=Reference.of(items) if isinstance(items, dict) else items)

    @property
    def takes_marks(self) -> bool:
        """Whether it gets encoded values (dts_client/step_marks.py). Commands and jobs get plain JSON."""
        return self._takes_marks(self.plan)

    def _takes_marks(self, plan: StepPlan) -> bool:
        return self.stored.type == CALL and not (plan.named or plan.job)

    @cached_property
    def values(self) -> Mapping[str, Any]:
        """The parameters of an open step, except those that come from an item."""
        return dict(json.loads(self.stored.values_json or "{}"))

    @property
    def workflow_id(self) -> str:
        return self.stored.workflow_id

    @property
    def round(self) -> int:
        """How often it was retried."""
        return self.stored.round

    @property
    def cancel_requested(self) -> bool:
        return self.stored.cancel_requested


@dataclass(frozen=True, slots=True)
class Resolved:
    """The step runs, with these fields in its hash."""

    fields: Mapping[str, str]


@dataclass(frozen=True, slots=True)
class End:
    """The step ends, unless `wake_step` was called since it was read."""

    status: Status
    error: str = ""
    returned: str = ""
    """Its value as JSON."""
    fields: Mapping[str, str] = field(default_factory=dict)
    reason: Reason | None = None
    """By default EXECUTOR_ERROR if it fails, and CANCELLED if it is cancelled."""
    gaps: Gaps = ""

    @classmethod
    def skipped(cls, why: str, cause: str) -> End:
        """Return the end of a skipped step. `cause` is as in WorkflowTaskState."""
        return cls(Status.CANCELLED, why, fields={StoredTask.cause.name: cause}, reason=Reason.SKIPPED)


@dataclass(frozen=True, slots=True)
class Wait:
    """The step stays as it is."""

    why: str = ""
    """A phrase for `dts explain`."""
    fields: Mapping[str, str] = field(default_factory=dict)
    again: bool = False
    """Whether there is more to do at once."""
    interrupted: bool = False
    """Whether nothing will wake it, as when a server did not answer. The step is then due again after 5 s."""


class Kind(Protocol):
    """A kind of server step."""

    def advance(self, step: Step) -> End | Wait:
        """Start, follow or cancel the work of an open step.

        It is called after each `wake_step`, and every 30 s. It must be repeatable, also by two task-managers at once.
        Raising Rejected fails the step; after Unavailable it is called again.
        """
