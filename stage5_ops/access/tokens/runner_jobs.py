"""Checks that the jobs of a runner's new token exist, so that a typing error is noticed by the admin who makes it."""

from collections.abc import Sequence
from difflib import get_close_matches
from fnmatch import fnmatchcase

from common.domain.errors import Rejected
from common.features.stage5.teams.names import Names
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.base.job_keys import JobKeys


def check_jobs_exist(store: TaskStore, patterns: Sequence[str], projects: Sequence[str]) -> None:
    """Raise Rejected if a pattern matches no job in the token's projects, or on the server if it has no projects.

    A pattern for all jobs, like `*` or a project's `billing-*`, is also valid before the first job exists.
    """
    all_jobs = {"*", *(f"{project}-*" for project in projects)}
    chosen = [pattern for pattern in patterns if pattern not in all_jobs]
    if not chosen:
        return
    job_ids = Names(store, frozenset(projects) or None).listed(JobKeys(store.keys).all, "set")
    for pattern in chosen:
        if not any(fnmatchcase(job_id, pattern) for job_id in job_ids):
            raise Rejected(_refusal(pattern, job_ids))


def _refusal(pattern: str, job_ids: Sequence[str]) -> str:
    if similar := get_close_matches(pattern.replace("*", ""), job_ids, n=1):
        english = "no job matches {}; did you mean {}? Otherwise create the job before its token"
        return phrase("token.similar-job", english, repr(pattern), similar[0])
    english = "no job matches {}; correct the name, or create the job before its token"
    return phrase("token.no-job", english, repr(pattern))
