"""Checks who may use a secret: when a task is submitted, and again at the start gate."""

import json
from collections.abc import Iterable, Mapping

from common.domain.errors import Rejected
from common.domain.task import TaskSpec
from common.features.notifications.receivers import NotifyValue, secrets_of_receivers
from common.features.stage5.jobs.job_run import JobRun
from common.features.stage5.jobs.rewording import differ_only_in_texts
from common.store.tasks import TaskStore
from common.text.name_patterns import matches
from common.text.phrases import phrase
from stage5_ops.access.secrets.store import Secret, SecretStore
from stage5_ops.base.store.jobs import JobHash, read_job, read_revisions


def check_secrets(
    store: TaskStore, tasks: Iterable[tuple[TaskSpec, str]], refusal: type[Rejected], project: str
) -> None:
    """Raise `refusal` unless these tasks may use their secrets. Each comes with the job that it is a run of, or ''.

    Tasks without secrets cost no call to the store.
    """
    using = [(spec, job) for spec, job in tasks if spec.secrets or spec.secret_files]
    if not using:
        return
    names = [name for spec, _ in using for name in spec.secret_names]
    found = SecretStore(store).read_for(project, names, refusal)
    for spec, job in using:
        if why := why_refused(spec.secret_names, found, job):
            raise refusal(why)
        if why := _why_no_agent(spec, found):
            raise refusal(why)


def present_revision(store: TaskStore, run: JobRun, since: str = "") -> str:
    """Return the revision that the run's job has now; '' if it was removed, or written after the timestamp `since`."""
    job = read_job(store, run.job_id, JobHash.revision_text, JobHash.updated_at)
    if since and job.updated_at > since:
        return ""
    return job.revision_text


def is_only_reworded(store: TaskStore, job_id: str, revision: int, created_at: str = "") -> bool:
    """Return whether the job has newer revisions, and all of them change only titles and descriptions.

    A revision that was written after `created_at` is not the run's, but has got its number after a restore.
    """
    present = int(read_job(store, job_id, JobHash.revision_text).revision_text or 0)
    (about,) = read_revisions(store, job_id, [f"{revision}:about"])
    if not about or present <= revision:
        return False
    if created_at and json.loads(about)["updatedAt"] > created_at:
        return False
    numbers = [str(number) for number in range(revision, present + 1)]
    return differ_only_in_texts(read_revisions(store, job_id, numbers))


def why_outdated(store: TaskStore, task_id: str, spec: TaskSpec, run: JobRun | None, created_at: str = "") -> str:
    """Return why this run does not get its secrets, if its job has changed since. Otherwise return ''.

    The run still gets them if an admin retries it. `created_at` detects a revision whose number was used again after a
    restore.
    """
    if not run or not spec.secret_names:
        return ""
    if present_revision(store, run, created_at) == str(run.revision):
        return ""
    if is_only_reworded(store, run.job_id, run.revision, created_at):
        return ""
    found = SecretStore(store).read(spec.secret_names)
    for name in spec.secret_names:
        if name in found and not found[name].record.any_task:
            english = (
                "it is a run of revision {1} of the job {0}, which was changed or removed since, so it does not get "
                "the secret {2}. Start a new run, or an admin can retry this one: dts retry {3}"
            )
            return phrase("secret.outdated", english, run.job_id, run.revision, name, task_id)
    return ""


def check_receivers(
    store: TaskStore, notify: Iterable[NotifyValue | None], job: str, refusal: type[Rejected], project: str
) -> None:
    """Raise `refusal` unless notifications about this job, or with '' about anything else, may use their secrets."""
    names = [name for value in notify for name in secrets_of_receivers(value)]
    if not names:
        return
    found = SecretStore(store).read_for(project, names, refusal)
    if why := why_refused(names, found, job):
        raise refusal(phrase("in-field", "{}: {}", "notify", why))
    if for_agents := [name for name in names if found[name].record.labels]:
        raise refusal(f"notify: the secret {for_agents[0]} has labels, so only agents may have it; use one without")


def why_refused(names: Iterable[str], found: Mapping[str, Secret], job: str) -> str:
    """Return why this job, or with '' a task that is not a run of a job, can't use these secrets; '' if it can."""
    for name in names:
        if name not in found:
            english = "there is no secret {0}; an admin can create it: dts secret set {0} {1}"
            option = f"--job {job}" if job else "--any-task"
            return phrase("secret.missing", english, name, option)
        record = found[name].record
        may_use = record.any_task or (job and matches(record.jobs, job))
        if may_use:
            continue
        if job:
            english = "the job {1} may not use the secret {0}; an admin can allow it: dts secret allow {0} {2}"
            return phrase("secret.not-this-job", english, name, job, job_options([*record.jobs, job]))
        english = (
            "the secret {0} is not for tasks outside of jobs; run a job that may use it, or an admin can allow all "
            "tasks: dts secret allow {0} --any-task"
        )
        return phrase("secret.not-any-task", english, name)
    return ""


def job_options(patterns: Iterable[str]) -> str:
    """Return the options of `dts secret` that allow these jobs, quoted for a shell."""
    options = []
    for pattern in patterns:
        if "*" in pattern:
            options.append(f"--job '{pattern}'")
        else:
            options.append(f"--job {pattern}")
    return " ".join(options)


def _why_no_agent(spec: TaskSpec, found: Mapping[str, Secret]) -> str:
    """Return why no agent could ever have the labels of both the task and its secrets, or ''."""
    wanted = dict(spec.labels)
    for name in spec.secret_names:
        for label, value in found[name].record.labels.items():
            wanted.setdefault(label, value)
            if wanted[label] != value:
                english = "the secret {0} is only for agents with {1}={2}, but the task or another secret needs {1}={3}"
                return phrase("secret.other-label", english, name, label, value, wanted[label])
    return ""
