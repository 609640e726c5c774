"""Stores a large value once for all steps, shards, machines or items that get it.

The values leave Redis with their workflow, and are not archived: a retry resolves the step, which stores them again.
Steps that name a job share nothing, because the parameters of a job are small.
"""

import hashlib
import json
from collections import Counter
from collections.abc import Callable, Collection, Hashable, Mapping
from typing import Any

from common.domain.ids import name_of
from common.domain.task_limits import CALL
from common.features.stage5.fields import PARAM_FILES
from common.features.stage5.flows.shared_values import PARTS, PLACEHOLDER
from common.features.stage5.trust import SHARED
from common.features.upgrades.versions import ENCODED, HTTP
from common.store.tasks import TaskStore
from common.text.formatting import compact_json
from dts_client.list_params import argument_of
from stage5_ops.automation.jobs.flows.delivery import delivery_fields
from stage5_ops.automation.jobs.flows.sharing_store import has_shared, put_shared
from stage5_ops.automation.jobs.flows.steps import Step
from stage5_ops.automation.jobs.flows.usage import read_plans
from stage5_ops.automation.jobs.values import variable_of

SMALL, ALL_COPIES = 1024, 1_048_576
"""A value is shared if it has more than SMALL characters of JSON, and its copies would have more than ALL_COPIES."""
REMEMBERED = 32
"""How many results are kept between the turns of the resolver."""


class Sharing:
    """Remembers what it has stored, so that later turns don't read and encode a large value again.

    It keeps no shared value in memory. Not thread-safe; raises BadValue and Unavailable.
    """

    def __init__(self, store: TaskStore) -> None:
        self._store = store
        self._known: dict[Hashable, Any] = {}

    def remember[T](self, key: Hashable, compute: Callable[[], T]) -> T:
        """Return the earlier result for this key, or compute it."""
        result: T = self._known.pop(key) if key in self._known else compute()
        self._known[key] = result
        if len(self._known) > REMEMBERED:
            del self._known[next(iter(self._known))]
        return result

    def common_params(self, step: Step) -> dict[str, int]:
        """Return the parameters of a step that several tasks of its workflow get, with the number of those tasks."""
        users = self.remember((step.workflow_id, step.stored.created_at), lambda: self._count_users(step.workflow_id))
        counts = {name: users[_digest([name, value])] for name, value in step.plan.params.items()}
        own = {argument_of(name) for name, count in counts.items() if count < 2}
        return {name: count for name, count in counts.items() if argument_of(name) not in own}

    def for_task(
        self, step: Step, common: Mapping[str, int], version: Hashable, read: Callable[[], Mapping[str, Any]]
    ) -> dict[str, str]:
        """Return the fields that give a task its `common_params`; empty if it needs a copy.

        `read` returns their values, and `version` changes when these do.
        """
        kind = _kind_of(step)
        count = max(common.values())
        key = version, *kind.values(), _digest({name: step.plan.params[name] for name in common})
        shared = self._once(step, key, lambda: self._share(step, delivery_fields(kind, read()), count))
        if not shared:
            return {}
        # After a retry, the task still has its earlier values.
        names = set(map(argument_of, step.plan.params))
        own = _without(step, names)
        if before := step.task.spec.encoded:
            encoded = [*(key for key in before if key not in names), *json.loads(shared.get(ENCODED, "[]"))]
            shared = shared | {ENCODED: compact_json(encoded)}
        return shared | {part: compact_json(own[part] | json.loads(shared[part])) for part in PARTS}

    def for_items(
        self, step: Step, read: Callable[[], Mapping[str, Any]], of_item: Collection[str], count: int, digest: str
    ) -> dict[str, str]:
        """Return the fields that give an item the step's parameters and own values; empty if it needs a copy.

        `read` returns the parameters, and `of_item` names those that differ between the items. `digest` pins the list.
        """
        if step.plan.named or step.plan.job:
            return {}
        # A retry does not write the items again, so it must store their values under the same name.
        stored_as = f"{name_of(step.task_id, step.workflow_id)}.{digest}"

        def share() -> dict[str, str]:
            fields = {part: compact_json(entries) for part, entries in _without(step, of_item).items()}
            fields |= {ENCODED: compact_json(encoded)} if (encoded := step.task.spec.encoded) else {}
            common = {name: value for name, value in read().items() if name not in of_item}
            return self._share(step, fields | delivery_fields(_kind_of(step) | fields, common), count, stored_as)

        return self._once(step, stored_as, share)

    def _once(self, step: Step, key: Hashable, share: Callable[[], dict[str, str]]) -> dict[str, str]:
        """Call `share`, unless Redis still has what an earlier call has stored."""
        key = step.workflow_id, step.stored.created_at, step.round, key
        if (known := self._known.get(key)) and not has_shared(self._store, step, known[SHARED]):
            del self._known[key]
        return self.remember(key, share)

    def _count_users(self, workflow_id: str) -> Counter[str]:
        users = Counter[str]()
        for plan, count in read_plans(self._store, workflow_id).values():
            if not (plan.kind or plan.named):
                users.update({_digest(param): count for param in plan.params.items()})
        return users

    def _share(self, step: Step, fields: Mapping[str, str], count: int, name: str = "") -> dict[str, str]:
        """Store the large entries of these fields of `count` tasks, and return the fields with placeholders."""
        if count < 2:
            return {}
        largest = max(SMALL, ALL_COPIES // count)
        kept, texts = zip(*(_split(fields.get(part, "{}"), largest) for part in PARTS), strict=True)
        if set(texts) == {"{}"}:
            return {}
        data = "".join(texts).encode()
        name = name or hashlib.sha256(data).hexdigest()[:32]
        put_shared(self._store, step, name, texts)
        marks = {SHARED: name, "sharedBytes": str(len(data)), "stage5": "1"}
        return {PARAM_FILES: "", **fields, **dict(zip(PARTS, kept, strict=True)), **marks}


def _kind_of(step: Step) -> dict[str, str]:
    """Return the fields that decide in which form a task gets its values."""
    return {"type": step.stored.type, HTTP: "1" if step.fields.get(HTTP) else ""}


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


def _digest(value: object) -> str:
    return hashlib.sha256(json.dumps(value).encode()).hexdigest()
