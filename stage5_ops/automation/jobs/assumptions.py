"""Reports the defaults that a new job gets, and finds an empty `timeout` in its text."""

from collections.abc import Iterator, Mapping
from typing import Any

from common.features.admission.mistake import Mistake, Path
from common.features.schedules.assumptions import Assumptions, depends_on_zone
from common.features.schedules.schedule import Schedule
from common.features.schedules.summary import timeouts_of
from common.features.stage5.jobs.periods import shift_of
from common.features.workflows.function_names import tasks_by_path
from common.text.phrases import phrase
from common.text.syntax.values import to_plain
from stage5_ops.automation.jobs.documents import zone_of
from stage5_ops.automation.jobs.model import Job


def job_assumptions(job: Job) -> Assumptions:
    """Return the assumptions for a job as it was written."""
    document = job.document()
    return Assumptions(zone_of(document), timeouts_of(document), _missing_zone(job))


def _missing_zone(job: Job) -> Path:
    schedule = job.schedule
    if job.timezone or (schedule and schedule.given_zone()):
        return ()
    given = schedule.params if schedule else {}
    days = (given.get(name, parameter.default) for name, parameter in job.params.items() if parameter.has_zone)
    uses_today = any(map(shift_of, days))
    if schedule and (uses_today or depends_on_zone(schedule)):
        return "schedule", "timezone"
    return ("timezone",) if uses_today else ()


def empty_timeouts(definition: Job | Schedule, values: Mapping[str, Any]) -> Iterator[Mistake]:
    """Yield each `timeout: null` in the `values` that the definition was read from."""
    english = "an empty value means the default of 1h. Write `timeout: 30d` for the longest limit, or remove the field"
    for path in (("workflow", "defaults"), *tasks_by_path(definition.task, definition.workflow)):
        task: Any = values
        for key in path:
            task = task.get(key) if isinstance(task, Mapping) else None
        if isinstance(task, Mapping) and "timeout" in task and to_plain(task["timeout"]) is None:
            yield Mistake((*path, "timeout"), "timeout", phrase("effect.null-timeout", english))
