"""Finds the jobs that their `after` can't start."""

from collections.abc import Iterator

from common.text.phrases import decode_phrases, find_phrase, phrase
from stage5_ops.automation.jobs.flows.run_ends import DueStart
from stage5_ops.base.problems import Problem, ProblemKind
from stage5_ops.system.problems.finding.store import SurveyStore
from stage5_ops.system.problems.finding.survey import Survey


def stuck(survey: Survey) -> Iterator[Problem]:
    """One problem for each job, with the reason of its oldest start."""
    by_job: dict[str, list[tuple[str, str, str]]] = {}
    for member, why in survey.once("followers", lambda: SurveyStore(survey.store).follower_troubles()).items():
        due = DueStart.parse(member)
        if survey.project_of(due.follower) == survey.project:
            by_job.setdefault(due.follower, []).append((due.created_at, due.run.id, why))
    for job_id, starts in by_job.items():
        _, run_id, why = min(starts)
        why = next(iter(decode_phrases(why)), why)
        # That is the problem secret-unusable. After its repair, this reason stays stored until the next try.
        lacks_secret = find_phrase(why, "secret.missing", "secret.not-this-job", "secret.other-label")
        if lacks_secret and not survey.reported(ProblemKind.FOLLOWER_STUCK, job_id):
            continue
        summary = phrase("found.follower", "The job {} can't start after the run {}: {}.", job_id, run_id, why)
        english = (
            "Starts that wait: {}. They are tried again, but the values of an ended run do not change. "
            "If such a value is the cause, replace it in `after.params` until they have started. "
            "To drop them, store the job without `after`, then add it again."
        )
        advice = phrase("found.follower-do", english, str(len(starts)))
        yield Problem(ProblemKind.FOLLOWER_STUCK, job_id, summary, advice, page=f"/jobs/{job_id}")
