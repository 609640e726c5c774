"""Outline: what the checks need to know of a stored job or schedule.

Outlines are taken from the stored JSON, because validating thousands of definitions would take seconds.
"""

import json
import math
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import NamedTuple

from common.domain.batches import batches
from common.features.notifications.receivers import secrets_of_receivers
from common.features.schedules.store import StoredSchedule
from common.store.tasks import TaskStore
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.system.problems.finding.store import PART, SurveyStore

_BLANK = re.compile(r': ?"(\s|\\[tnrf])*"')
_DAMAGED = (ValueError, KeyError, TypeError, AttributeError)


class SecretUse(NamedTuple):
    """A field that names a secret."""

    secret: str
    labels: Mapping[str, object] | None = None
    """The labels of the task that gets the secret; None for a hook or a receiver, whose secret the server reads."""


@dataclass(frozen=True, slots=True)
class Outline:
    """A job or a schedule."""

    kind: str
    id: str
    job: str
    """The job whose right to a secret counts; '' for a schedule with its own tasks."""
    secrets: Sequence[SecretUse]
    step_jobs: Sequence[str]
    automatic: bool
    """Whether it starts runs by itself: by a hook, by `after`, or as a schedule that is not paused for good."""
    has_blank_text: bool
    calendar: str
    trusted: bool = False
    stored: StoredSchedule | None = None
    """Only for a schedule that must be validated for a check."""

    @property
    def page(self) -> str:
        return f"/{self.kind}s/{self.id}"


def read_outlines(store: TaskStore, job_ids: Sequence[str], schedule_ids: Sequence[str]) -> Iterator[Outline]:
    """Yield the outlines of those jobs and schedules that exist and are not damaged."""
    for batch in batches(job_ids, PART):
        for job in filter(None, JobStore(store).read(batch)):
            with suppress(*_DAMAGED):
                yield replace(_outline("job", job.job_id, job.spec_json), trusted=job.trusted)
    for batch in batches(schedule_ids, PART):
        for stored in SurveyStore(store).schedules(batch):
            with suppress(*_DAMAGED):
                outline = _outline("schedule", stored.schedule_id, stored.spec_json)
                is_retired = stored.paused is True or math.isinf(stored.paused_until)
                automatic = not is_retired and bool(stored.next or stored.paused)
                needed = outline.calendar or outline.step_jobs or outline.has_blank_text
                yield replace(outline, trusted=stored.trusted, automatic=automatic, stored=stored if needed else None)


def _outline(kind: str, own_id: str, spec_json: str) -> Outline:
    spec = json.loads(spec_json)
    workflow, hook = spec.get("workflow") or {}, spec.get("hook")
    tasks = [*workflow["tasks"].values()] if workflow else [spec.get("task") or {}]
    uses = [SecretUse(hook["secret"])] if hook else []
    for part in (spec, workflow, *tasks):
        uses += map(SecretUse, secrets_of_receivers(part.get("notify")))
    for task in tasks:
        names = *task.get("secrets", {}).values(), *task.get("secretFiles", {}).values()
        uses += [SecretUse(name, task.get("labels", {})) for name in names]
    return Outline(
        kind,
        own_id,
        job=own_id if kind == "job" else spec.get("job", ""),
        secrets=uses,
        step_jobs=[task["job"] for task in tasks if task.get("job")],
        automatic=bool(hook or spec.get("after")),
        has_blank_text=bool(_BLANK.search(spec_json)),
        calendar=spec.get("calendar", ""),
    )
