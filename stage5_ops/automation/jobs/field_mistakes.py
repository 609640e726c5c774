"""Finds fields of jobs that do nothing, or not what their names say. Internal."""

import re
from collections.abc import Iterator

from common.domain.function_names import tasks_by_path
from common.domain.mistakes.fields import no_effect, notify_mistakes
from common.domain.mistakes.mistake import COMMENT, Mistake, Path
from common.domain.phrases import phrase
from common.domain.task import TaskSpec
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.parameter_uses import script_and_words
from stage5_ops.automation.jobs.values import variable_of

_PASSWORD = re.compile(r"(?:password|passwd|passphrase|api_?key)$", re.IGNORECASE)
_VARIABLE = r'"?\$\{?(PARAM_\w++)(?:\[@\])?\}?"?'
_AS_WORDS = re.compile(rf"\bfor \w+ in {_VARIABLE}[\s;]")
_AS_FLAG = re.compile(
    rf"""\[ (?:-[nz] )?{_VARIABLE} (?:\]|(?:[!=]?=|-eq|-ne) ["']?(?:[01]|yes|no|True|False)\b)|\$\{{(PARAM_\w++):?\+"""
)


def job_field_mistakes(job: Job) -> Iterator[Mistake]:
    """Yield the mistakes that only a job can have."""
    has_dates = any(parameter.kind == "date" for parameter in job.params.values())
    if job.timezone and not (has_dates or job.schedule or job.step_jobs):
        english = "applies only to parameters with `type: date`. For the commands, write `env: {{TZ: {}}}` instead"
        yield Mistake(("timezone",), "timezone", phrase("effect.job-zone", english, job.timezone))
    for name, parameter in job.params.items():
        if parameter.kind == "text" and _PASSWORD.search(name):
            english = "everybody who sees a run can read its parameters. Use `secrets`, or rename it if it is no secret"
            yield Mistake(("params", name), name, phrase("effect.password", english))
    for name, run in (("task", job.task), ("workflow", job.workflow)):
        if run and job.late_after and (run.late_after or 0) > job.late_after:
            yield no_effect((name, "lateAfter"), f"lateAfter: {job.late_after:.10g}")
        if run:
            # Any other job may be named by a schedule.
            alone = bool(job.hook or job.after) and not job.schedule
            yield from notify_mistakes((name, "notify"), run.notify, unscheduled=alone)
    for path, task in tasks_by_path(job.task, job.workflow).items():
        yield from _of_task(path, task, job)


def _of_task(path: Path, task: TaskSpec, job: Job) -> Iterator[Mistake]:
    for field, time, instead in (("startAt", task.start_at, "delay"), ("startBy", task.start_by, "startWithin")):
        if time:
            why = phrase("effect.one-run", "this time fits only one run of the job; write `{}`", instead)
            yield Mistake((*path, field), field, why)
    if getattr(task, "on_each", False) and task.on_agent_lost == "requeue":
        english = "a step with `onEach` fails if its machine is lost; write `wait` or `fail`"
        yield Mistake((*path, "onAgentLost"), "onAgentLost", phrase("effect.requeue", english))
    if task.type == "SHELL":
        yield from _misread_parameters((*path, "content"), task, job)


def _misread_parameters(path: Path, task: TaskSpec, job: Job) -> Iterator[Mistake]:
    script, own = COMMENT.sub("", script_and_words(task)[0]), getattr(task, "params", ())
    types = {variable_of(name): parameter.type for name, parameter in job.params.items() if name not in own}
    for name in _AS_WORDS.findall(script):
        if types.get(name) == "list" and f"{name}=" not in script:
            english = """${0} is JSON, like ["a","b"]; get its items with `printf %s "${0}" | jq -r '.[]'`"""
            yield Mistake(path, name, phrase("effect.list-words", english, name))
    for name in map("".join, _AS_FLAG.findall(script)):
        if types.get(name) == "boolean" and f"{name}=" not in script:
            english = '${0} is `true` or `false`, and this test treats both alike; write `[ "${0}" = true ]`'
            yield Mistake(path, name, phrase("effect.boolean-test", english, name))
