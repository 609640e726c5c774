"""Refuses the mistakes of an apply. Only its files have their lines, and the jobs as they will be afterwards."""

from collections.abc import Mapping
from functools import cache

from common.features.admission.refusal import is_change, refused
from common.features.operations.declarations import Document
from common.features.schedules.schedule import Schedule
from stage5_ops.automation.apply.effective import document_after
from stage5_ops.automation.apply.kinds import Key, Stored
from stage5_ops.automation.apply.plan import Plan
from stage5_ops.automation.apply.reader import Definition
from stage5_ops.automation.jobs.mistakes import mistakes_among_jobs
from stage5_ops.automation.jobs.model import Job


def check_mistakes(plan: Plan, wanted: Mapping[Key, Definition], stored: Mapping[Key, Stored]) -> None:
    """Add the mistakes of changed definitions to the plan's errors, and all other findings to its warnings."""

    @cache
    def job_definition(job_id: str) -> Document | None:
        return document_after(("job", job_id), wanted, stored)

    written = {(step["kind"], step["id"]): step["definition"] or {} for step in plan.steps}
    for key, definition in wanted.items():
        if not isinstance(definition.model, Job | Schedule):
            continue
        findings = [*definition.mistakes(), *mistakes_among_jobs(definition.model, job_definition)]
        before = stored[key]["definition"] if key in stored else {}
        mistakes = refused(findings)
        if mistakes and is_change(before, written.get(key, before)):
            plan.errors += map(definition.refusal, mistakes)
        else:
            plan.warnings += map(definition.warning, findings)
