"""What a task of a workflow leaves to the server, which decides it when the task's needs have ended."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Self, TypedDict

from common.features.stage5.flows.phases import UNRESOLVED, VALUES
from common.features.stage5.flows.references import Condition, Reference
from common.text.formatting import compact_json

FOR_EACH, JOB = "forEach", "job"
"""The kinds of server steps. No agent gets such a task; a task-manager ends it."""
REUSE = "reuse"
"""The kind of server step that takes its result from an earlier run."""
CONDITION_FAILED = "skipped: the onlyIf of {} does not hold"


class KeptRevision(TypedDict):
    """The revision that a job had when a step that leads to it was created."""

    number: int
    digest: str
    """After a restore, a number can be used again."""
    trusted: bool


class ReusedRun(TypedDict):
    """The run from which a step takes its result. Its times show whether it was replaced or retried since."""

    workflowId: str
    name: str
    createdAt: str
    finishedAt: str


@dataclass(frozen=True, slots=True)
class JobOnEach:
    """What the server has found out about the job that a step with `onEach` names."""

    job_id: str
    types: Sequence[str]
    """The types of tasks that each machine must run."""


@dataclass(frozen=True, slots=True)
class StepPlan:
    """The field `step` of a task's hash."""

    kind: str = ""
    """FOR_EACH, JOB, REUSE, or '' for a task that an agent runs."""
    job: str = ""
    """The job with a workflow that it starts, or that each of its items starts."""
    named: str = ""
    """If it names a job with a task: that job as JSON, so that its values are checked by the same revision."""
    params: Mapping[str, Any] = field(default_factory=dict)
    """Constants and references, as they are written."""
    only_if: Condition | bool | None = None
    for_each: Sequence[Any] | Reference | None = None
    groups: Mapping[str, int] = field(default_factory=dict)
    """How many tasks each step with `onEach` or `shards` has that it refers to."""
    rollout: Mapping[str, Any] = field(default_factory=dict)
    """`atOnce` and `stopAfter` for the items of `forEach`."""
    revisions: Mapping[str, KeptRevision] = field(default_factory=dict)
    """The revisions of `job`, and of the jobs that it names at any depth. All its child runs use them."""
    encoded: Sequence[int | str] = ()
    """The field `encoded` as it was sent. That of the task changes with the values that it gets."""
    reuse: ReusedRun | None = None

    def fields(self) -> list[str]:
        """Return the names and values for the hash of a new task."""
        return ["step", self.text(), UNRESOLVED, VALUES, "stage5", "1"]

    def text(self) -> str:
        """Return the value of the field."""
        plain: dict[str, object] = {"kind": self.kind, "job": self.job, "named": self.named, "params": self.params}
        plain |= {"groups": self.groups, "rollout": self.rollout, "revisions": self.revisions, "encoded": self.encoded}
        plain["reuse"] = self.reuse
        document: dict[str, object] = {name: value for name, value in plain.items() if value}
        for name, value in (("onlyIf", self.only_if), ("forEach", self.for_each)):
            if value is not None:
                document[name] = value.document() if isinstance(value, Reference) else value
        return compact_json(document)

    @classmethod
    def parse(cls, text: str) -> Self:
        """Read the field. Raises ValueError and TypeError."""
        document = dict(json.loads(text))
        only_if, for_each = document.pop("onlyIf", None), document.pop("forEach", None)
        return cls(
            **document,
            only_if=Condition.model_validate(only_if) if isinstance(only_if, dict) else only_if,
            for_each=Reference.model_validate(for_each) if isinstance(for_each, dict) else for_each,
        )
