"""Lists what work refers to by name. All of that must stay within its project."""

from collections.abc import Iterable, Iterator
from typing import Literal, NamedTuple

from common.domain.task import TaskSpec
from common.features.notifications.receivers import secrets_of_receivers
from common.features.schedules.schedule import Schedule
from common.features.schedules.timetable import Timetable
from stage5_ops.automation.jobs.model import Job


class Reference(NamedTuple):
    """A name in a definition. That of a "limit" or "rate" is a key of `limits` or `rates`."""

    kind: Literal["job", "secret", "calendar", "limit", "rate"]
    name: str


def references_of(name: str, definition: Job | Schedule) -> list[Reference]:
    """Return what the job or schedule with this name refers to, sorted."""
    workflow = definition.workflow
    parts = [definition, definition.task, workflow, *(workflow.tasks.values() if workflow else ())]
    if not isinstance(definition, Job):
        return references_in(parts)
    return [found for found in references_in([*parts, definition.schedule]) if found != ("job", name)]


def references_in(parts: Iterable[object]) -> list[Reference]:
    """Return the references in the own fields of these tasks, workflows, schedules and jobs, sorted."""
    return sorted({reference for part in parts if part for reference in _of_part(part)})


def _of_part(part: object) -> Iterator[Reference]:
    if notify := vars(part).get("notify"):
        yield from (Reference("secret", name) for name in secrets_of_receivers(notify))
    if job_id := vars(part).get("job"):
        yield Reference("job", job_id)
    if isinstance(part, TaskSpec):
        yield from (Reference("secret", name) for name in (*part.secrets.values(), *part.secret_files.values()))
        yield from (Reference("limit", key) for key in part.limits)
        yield from (Reference("rate", key) for key in part.rates)
    elif isinstance(part, Timetable) and part.calendar:
        yield Reference("calendar", part.calendar)
    elif isinstance(part, Job):
        yield from (Reference("job", leader) for leader in (part.after.jobs if part.after else ()))
        yield from [Reference("secret", part.hook.secret)] if part.hook else ()
