"""Finds the deliveries that GitLab shows as successful, although they have started nothing."""

from collections.abc import Iterator
from functools import partial

from common.text.phrases import phrase
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.automation.webhooks.store import jobs_with_invalid_deliveries
from stage5_ops.base.problems import Problem, ProblemKind
from stage5_ops.system.problems.finding.survey import DAY, Survey


def invalid_deliveries(survey: Survey) -> Iterator[Problem]:
    """The problem lasts until each such delivery was resent with success, or is a day old."""
    read = partial(jobs_with_invalid_deliveries, survey.store, since=survey.now - DAY)
    for job_id in survey.own("hooks", read, survey.project_of):
        if JobStore(survey.store).get(job_id):
            summary = phrase("found.hook", "GitLab sent an invalid value, so the job {} was not started.", job_id)
            text = "Run `dts hook deliveries {}` for the reason. Correct the job, then resend the request in GitLab."
            advice = phrase("found.hook-do", text, job_id)
            yield Problem(ProblemKind.HOOK_FAILING, job_id, summary, advice, page=f"/jobs/{job_id}/hook")
