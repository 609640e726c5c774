"""Finds fields of jobs that do nothing, or not what their names say."""

import re
from collections.abc import Iterator

from common.domain.task import TaskSpec
from common.features.admission.field_mistakes import no_effect, notify_mistakes
from common.features.admission.mistake import Mistake, Path
from common.features.schedules.mistakes import bare_cron_line, fixed_times, zone_warning
from common.features.workflows.function_names import tasks_by_path
from common.text.phrases import phrase
from stage5_ops.automation.jobs.model import Job

_PASSWORD = re.compile(r"(?:password|passwd|passphrase|api_?key)$", re.IGNORECASE)


def job_field_mistakes(job: Job) -> Iterator[Mistake]:
    """Yield the mistakes that only a job can have."""
    has_dates = any(parameter.has_zone for parameter in job.params.values())
    if job.timezone and not (has_dates or job.schedule or job.step_jobs):
        english = "applies only to `date` and `month` parameters. For the commands, write `env: {{TZ: {}}}` instead"
        yield Mistake(("timezone",), "timezone", phrase("effect.job-zone", english, job.timezone))
    elif job.timezone and not job.schedule and (warning := zone_warning(job.timezone)):
        yield Mistake(("timezone",), job.timezone, warning)
    for name, parameter in job.params.items():
        if parameter.kind == "text" and _PASSWORD.search(name):
            english = "everybody who sees a run can read its parameters. Use `secrets`, or rename it if it is no secret"
            yield Mistake(("params", name), name, phrase("effect.password", english))
    yield from _of_runs(job)


def _of_runs(job: Job) -> Iterator[Mistake]:
    for name, run in (("task", job.task), ("workflow", job.workflow)):
        if run and job.late_after and (run.late_after or 0) > job.late_after:
            yield no_effect((name, "lateAfter"), f"lateAfter: {job.late_after:.10g}")
        if run:
            yield from notify_mistakes((name, "notify"), run.notify)
    for path, task in tasks_by_path(job.task, job.workflow).items():
        yield from _of_task(path, task)


def _of_task(path: Path, task: TaskSpec) -> Iterator[Mistake]:
    yield from fixed_times(path, task)
    yield from bare_cron_line(path, task)
    if getattr(task, "on_each", False) and task.on_agent_lost == "requeue":
        english = "a step with `onEach` fails if its agent is lost; write `wait` or `fail`"
        yield Mistake((*path, "onAgentLost"), "onAgentLost", phrase("effect.requeue", english))
