"""Finds the jobs and schedules that run, but probably not as their authors mean them to."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import cache, lru_cache, partial

from common.domain.errors import Rejected
from common.features.schedules.schedule import Schedule
from common.features.workflows.workflow import Workflow
from common.text.phrases import phrase
from stage5_ops.automation.calendars.working_days import WorkingDays, read_calendar
from stage5_ops.automation.jobs.inputs import decide_inputs
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.protection import Protection
from stage5_ops.automation.jobs.references.checks import stored_jobs
from stage5_ops.automation.jobs.references.empty_values import empty_values
from stage5_ops.automation.jobs.references.runs import Lookup, find, marked_like_a_run
from stage5_ops.base.problems import Problem
from stage5_ops.base.problems import ProblemKind as Kind
from stage5_ops.system.problems.finding.definitions.outlines import Outline
from stage5_ops.system.problems.finding.survey import DAY, Survey, listed

KINDS = (Kind.RESULTS_WITHHELD, Kind.PARAMETER_EMPTY, Kind.DAY_SKIPPED)


def withheld_results(survey: Survey, outlines: Sequence[Outline]) -> Iterator[Problem]:
    """Yield one problem for each protected job that gets no results of the steps that it needs."""
    lookup, protection = stored_jobs(survey.store), Protection(survey.store)
    is_protected = cache(lambda job_id: bool(protection.why(job_id, None)))
    untrusted = {outline.id for outline in outlines if outline.kind == "job" and not outline.trusted}
    by_job: dict[str, list[Outline]] = {}
    for outline in outlines:
        if not outline.step_jobs or (outline.trusted and untrusted.isdisjoint(outline.step_jobs)):
            continue
        # A missing job is reported as trouble of its schedule.
        with suppress(Rejected):
            workflow = _definition(lookup, outline).workflow
            steps = decide_inputs(_marked(lookup, outline, workflow), is_protected).tasks if workflow else {}
            for job_id in {step.job or outline.id for step in steps.values() if step.trust and step.trust.withheld}:
                by_job.setdefault(job_id, []).append(outline)
    for job_id, found in by_job.items():
        text = "In {1}, the protected job {0} gets no results of the steps that it needs, because they are not trusted."
        summary = phrase("found.withheld", text, job_id, _names(found))
        causes = {outline.id for outline in found if not outline.trusted}
        causes.update(*(untrusted.intersection(outline.step_jobs) for outline in found))
        text = "Review these jobs or schedules, and store them as an admin, for example with `dts apply`: {}."
        advice = phrase("found.withheld-do", text, listed(sorted(causes)))
        yield Problem(Kind.RESULTS_WITHHELD, job_id, summary, advice, page=found[0].page)


def empty_parameters(survey: Survey, outlines: Sequence[Outline]) -> Iterator[Problem]:
    """Yield one problem for each job that gets an empty text for a parameter that refuses it."""
    lookup = stored_jobs(survey.store)
    by_job: dict[str, list[str]] = {}
    for outline in outlines:
        if outline.has_blank_text and not (outline.stored and outline.stored.owned_by_job):
            with suppress(Rejected):
                for field, job_id in empty_values(lookup, outline.id, _definition(lookup, outline)):
                    by_job.setdefault(job_id, []).append(f"{outline.id} ({field})")
    for job_id, places in by_job.items():
        text = "The job {} requires a parameter, but gets an empty text from {}."
        summary = phrase("found.empty", text, job_id, listed(places))
        text = "Write a value there, or write `allowEmpty: true` for that parameter of the job {}."
        advice = phrase("found.empty-do", text, job_id)
        yield Problem(Kind.PARAMETER_EMPTY, job_id, summary, advice, page=f"/jobs/{job_id}")


def skipped_days(survey: Survey, outlines: Sequence[Outline]) -> Iterator[Problem]:
    """Yield one problem for each calendar with which schedules leave out a working day, or a whole month."""
    calendar = cache(partial(read_calendar, survey.store.redis, survey.store.keys))
    by_calendar: dict[str, list[tuple[Outline, str]]] = {}
    for outline in outlines:
        if outline.calendar and outline.automatic and outline.stored:
            # A calendar that can't be read is reported as trouble of its schedules.
            with suppress(Rejected):
                if why := _left_out(calendar(outline.calendar), outline.stored.spec_json, survey.now // DAY):
                    by_calendar.setdefault(outline.calendar, []).append((outline, why))
    for name, found in by_calendar.items():
        first, why = found[0]
        text = "With the calendar {}, these schedules skip a day on which they should probably run: {}."
        summary = phrase("found.skipped-day", text, name, _names([outline for outline, _ in found]))
        advice = phrase("found.skipped-day-do", "Change {}: {}.", first.id, why)
        yield Problem(Kind.DAY_SKIPPED, name, summary, advice, page=first.page)


@lru_cache(4096)
def _left_out(days: WorkingDays, spec_json: str, day: float) -> str:
    return days.left_out(Schedule.parse(spec_json).timing, day * DAY)


def _names(outlines: Sequence[Outline]) -> str:
    return listed([outline.id for outline in outlines])


def _definition(lookup: Lookup, outline: Outline) -> Job | Schedule:
    return outline.stored.schedule if outline.stored else find(lookup, outline.id).job


def _marked(lookup: Lookup, outline: Outline, workflow: Workflow) -> Workflow:
    if outline.stored:
        return marked_like_a_run(lookup, workflow, outline.stored.due.trust)
    return marked_like_a_run(lookup, workflow, find(lookup, outline.id).trust, outline.id)
