"""Stores a large value once for all shards, machines or items of a step. Internal.

The values leave Redis with their workflow, and are not archived: a retry resolves the step, which stores them again.
Steps that name a job share nothing, because the parameters of a job are small.
"""

import hashlib
import json
from collections.abc import Collection, Mapping
from typing import Any

from common.domain.errors import InvalidWorkflow
from common.domain.formatting import compact_json
from common.domain.stage5.trust import SHARED
from common.domain.task_limits import CALL
from common.domain.versions import PARAM_FILES
from common.domain.workflows.expansion import name_of
from common.store.shared_values import PARTS, PLACEHOLDER
from common.store.tasks import TaskStore
from common.store.workflows import StoredWorkflow
from stage5_ops.automation.jobs.flows.delivery import delivery_fields
from stage5_ops.automation.jobs.flows.sharing_store import put_shared
from stage5_ops.automation.jobs.flows.steps import Step
from stage5_ops.automation.jobs.values import variable_of
from stage5_ops.base.store.runs import read_workflows

SMALL, ALL_COPIES = 1024, 1_048_576
"""A value is shared if it has more than SMALL characters of JSON, and its copies would have more than ALL_COPIES."""


class Sharing:
    """Remembers what each step shares, so use it for one batch of steps only. Raises BadValue and Unavailable."""

    def __init__(self, store: TaskStore) -> None:
        self._store = store
        self._groups: dict[tuple[str, str], dict[str, str]] = {}

    def for_member(self, step: Step, params: Mapping[str, Any]) -> dict[str, str]:
        """Return the fields that give these parameters to a shard or a machine's task; empty if it needs a copy."""
        name, _, number = name_of(step.task_id, step.workflow_id).partition(".")
        if step.plan.named or not (number and params):
            return {}
        if (group := (step.workflow_id, name)) not in self._groups:
            (workflow,) = read_workflows(self._store, [step.workflow_id], StoredWorkflow.names)
            count = sum(member.startswith(f"{name}.") for member in workflow.names)
            self._groups[group] = self._share(step, delivery_fields({"type": step.stored.type}, params), count)
        if not (shared := self._groups[group]):
            return {}
        # After a retry, the task still has its earlier values.
        own = _without(step, params)
        return shared | {part: compact_json(own[part] | json.loads(shared[part])) for part in PARTS}

    def for_items(
        self, step: Step, params: Mapping[str, Any], of_item: Collection[str], count: int, digest: str
    ) -> dict[str, str]:
        """Return the fields that give `params` and the step's own values to an item; empty if it needs a copy.

        `of_item` names the parameters that differ between the items. `digest` is the one that pins the list.
        """
        if step.plan.named or step.plan.job:
            return {}
        fields = {part: compact_json(entries) for part, entries in _without(step, of_item).items()}
        common = {name: value for name, value in params.items() if name not in of_item}
        fields |= delivery_fields({"type": step.stored.type, **fields}, common)
        # A retry does not write the items again, so it must store their values under the same name.
        return self._share(step, fields, count, f"{name_of(step.task_id, step.workflow_id)}.{digest}")

    def _share(self, step: Step, fields: Mapping[str, str], count: int, name: str = "") -> dict[str, str]:
        """Store the large entries of these fields of `count` tasks, and return the fields with placeholders."""
        if count < 2:
            return {}
        largest = max(SMALL, ALL_COPIES // count)
        kept, texts = zip(*(_split(fields.get(part, "{}"), largest) for part in PARTS), strict=True)
        if set(texts) == {"{}"}:
            return {}
        try:
            self._store.require([SHARED], InvalidWorkflow)
        except InvalidWorkflow:
            # An older task-manager would give the placeholders to agents.
            return {}
        data = "".join(texts).encode()
        name = name or hashlib.sha256(data).hexdigest()[:32]
        put_shared(self._store, step, name, texts)
        marks = {SHARED: name, "sharedBytes": str(len(data)), "stage5": "1"}
        return {PARAM_FILES: "", **fields, **dict(zip(PARTS, kept, strict=True)), **marks}


def _split(text: str, largest: int) -> tuple[str, str]:
    """Split a JSON object into one with placeholders for its large entries, and one with these entries."""
    entries = json.loads(text)
    large = {name: encoded for name, value in entries.items() if len(encoded := compact_json(value)) > largest}
    members = ",".join(f"{compact_json(name)}:{encoded}" for name, encoded in large.items())
    return compact_json(entries | dict.fromkeys(large, PLACEHOLDER)), f"{{{members}}}"


def _without(step: Step, params: Collection[str]) -> dict[str, dict[str, Any]]:
    """Return the `env` and `kwargs` of a step without the entries that these parameters replace."""
    spec = step.task.spec
    variables = set() if spec.type == CALL else set(map(variable_of, params))
    return {
        "env": {name: text for name, text in spec.env.items() if name not in variables},
        "kwargs": {name: value for name, value in spec.kwargs.items() if name not in params},
    }
