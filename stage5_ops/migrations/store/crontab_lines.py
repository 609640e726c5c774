"""Imported crontab lines get the first line `#!/bin/sh`, so that they still run as in cron, and not in a strict bash.

They are converted in jobs, revisions, schedules and unfinished tasks. A finished task keeps the command that it ran.
"""

import json
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from typing import Any

from common.domain.batches import batches
from common.domain.errors import Rejected
from common.domain.status import Status
from common.features.schedules.schedule import Schedule
from common.features.schedules.summary import SH_LINE, is_bare_cron_line
from common.redis_client.connect import redis_errors
from common.redis_client.hashes import read_hashes
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.text.formatting import compact_json
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.base.job_keys import JobKeys
from stage5_ops.base.store.field_reads import read_fields
from stage5_ops.base.store.tasks import StoredTask

BATCH = 50
Changes = dict[str, str]
"""New values for the fields of a hash."""


def migrate(store: TaskStore, progress: Callable[[str], object]) -> None:
    """Convert the lines. Nobody has edited the definitions, so they keep their revisions, authors and trust."""
    scripts = Scripts(store.redis, store.keys, "stage5_ops.migrations.scripts")

    def convert(what: str, keys: Sequence[str], changes_of: Callable[[Sequence[str]], Iterator[Changes]]) -> None:
        for number, batch in enumerate(batches(keys, BATCH)):
            progress(f"{number * BATCH:,} of {len(keys):,} {what}")
            for key, changes in zip(batch, changes_of(batch), strict=True):
                if changes:
                    scripts.call("set_fields", "", [key], [text for pair in changes.items() for text in pair])

    job_keys = JobKeys(store.keys)
    job_ids = JobStore(store).ids()
    schedule_keys = [*map(store.keys.schedule, store.schedule_ids())]
    convert("jobs", [*map(job_keys.job, job_ids)], lambda keys: _of_definitions(store, keys, Job))
    convert("lists of revisions", [*map(job_keys.revisions, job_ids)], lambda keys: _of_revisions(store, keys))
    convert("schedules", schedule_keys, lambda keys: _of_definitions(store, keys, Schedule))
    convert("unfinished tasks", _unfinished_task_keys(store), lambda keys: _of_tasks(store, keys))


def _of_definitions(store: TaskStore, keys: Sequence[str], model: type[Job] | type[Schedule]) -> Iterator[Changes]:
    for fields in _hashes(store, keys):
        changes = {}
        # A definition that can't be read stays as it is.
        with suppress(Rejected):
            if spec := _converted(fields.get("spec", "")):
                changes = {"spec": spec, "digest": model.parse(spec).digest()}
        if changes and fields.get("trusted") == fields.get("digest"):
            changes["trusted"] = changes["digest"]
        yield changes


def _of_revisions(store: TaskStore, keys: Sequence[str]) -> Iterator[Changes]:
    for key in keys:
        # One job at a time, because each can have 50 large revisions.
        (revisions,) = _hashes(store, [key])
        yield {number: converted for number, spec in revisions.items() if (converted := _converted(spec))}


def _of_tasks(store: TaskStore, keys: Sequence[str]) -> Iterator[Changes]:
    for fields in read_fields(store.redis, keys, [StoredTask.content], strict=False):
        content = StoredTask(fields).content
        yield {StoredTask.content.name: SH_LINE + content} if is_bare_cron_line(content) else {}


def _converted(spec: str) -> str:
    """Return the JSON of a job or schedule with its crontab lines converted; '' if it has none, or is damaged."""
    try:
        document = json.loads(spec)
        lines = [task for task in _tasks_in(document) if is_bare_cron_line(task.get("content"))]
    except ValueError, AttributeError:
        return ""
    for task in lines:
        task["content"] = SH_LINE + task["content"]
    return compact_json(document) if lines else ""


def _tasks_in(document: dict[str, Any]) -> list[dict[str, Any]]:
    steps = (document.get("workflow") or {}).get("tasks") or {}
    return [document.get("task") or {}, *steps.values()]


def _hashes(store: TaskStore, keys: Sequence[str]) -> list[dict[str, str]]:
    """Return the fields of each hash; none for a key of another type."""
    return [fields if isinstance(fields, dict) else {} for fields in read_hashes(store.redis, keys)]


def _unfinished_task_keys(store: TaskStore) -> list[str]:
    indexes = [store.keys.index(status) for status in Status if not status.final]
    with redis_errors():
        return [store.keys.task(str(task_id)) for index in indexes for task_id in store.redis.zrange(index, 0, -1)]
