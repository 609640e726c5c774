"""Finds the jobs and schedules that name a secret. Internal."""

import json
from collections.abc import Iterator
from contextlib import suppress

from common.store.tasks import TaskStore
from stage5_ops.jobs.store import JobStore

BATCH = 200


def users_of(store: TaskStore, name: str) -> dict[str, list[str]]:
    """Return the ids of its `jobs` and `schedules`. Raises Unavailable."""
    jobs, found = JobStore(store), dict[str, list[str]]()
    for kind, ids, read in (("jobs", jobs.ids(), jobs.read), ("schedules", store.schedule_ids(), store.schedules)):
        found[kind] = []
        for at in range(0, len(ids), BATCH):
            batch = ids[at : at + BATCH]
            stored = zip(batch, read(batch), strict=True)
            found[kind] += [one for one, item in stored if item and _names(item.fields.get("spec", ""), name)]
    return {kind: sorted(ids) for kind, ids in found.items()}


def _names(definition: str, name: str) -> bool:
    # Most definitions need not be parsed.
    if name in definition:
        with suppress(ValueError, RecursionError):
            return name in _secrets_in(json.loads(definition))
    return False


def _secrets_in(value: object) -> Iterator[object]:
    """Yield the secrets of all tasks, receivers and hooks in a definition, wherever they are nested."""
    if isinstance(value, str) and value.startswith("secret:"):
        yield value.removeprefix("secret:")
    elif isinstance(value, list):
        for item in value:
            yield from _secrets_in(item)
    elif isinstance(value, dict):
        for field, item in value.items():
            if field in ("secrets", "secretFiles") and isinstance(item, dict):
                yield from item.values()
            elif field == "hook" and isinstance(item, dict):
                yield item.get("secret")
            yield from _secrets_in(item)
