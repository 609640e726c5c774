"""Checks who may use a secret: when a task is submitted, and again at the start gate. Internal."""

from collections.abc import Iterable, Mapping, Sequence

from common.domain.errors import InvalidTask, Rejected
from common.domain.job_patterns import matches
from common.domain.phrases import phrase
from common.domain.task import TaskSpec
from common.store.tasks import TaskStore
from stage5_ops.secrets.store import Secret, SecretStore


def check_secrets(
    store: TaskStore, specs: Iterable[TaskSpec], job: str = "", refusal: type[Rejected] = InvalidTask
) -> None:
    """Raise `refusal` unless these tasks may use their secrets. `job` is the id of the job that they are a run of.

    Tasks without secrets cost no call to the store.
    """
    using = [spec for spec in specs if spec.secrets or spec.secret_files]
    if not using:
        return
    found = SecretStore(store).read(name for spec in using for name in spec.secret_names)
    for spec in using:
        if why := why_refused(spec.secret_names, found, job) or _why_no_agent(spec, found):
            raise refusal(why)


def check_receivers(store: TaskStore, names: Sequence[str], job: str, refusal: type[Rejected]) -> None:
    """Raise `refusal` unless notifications about this job, or with '' about anything else, may use these secrets."""
    found = SecretStore(store).read(names)
    if why := why_refused(names, found, job):
        raise refusal(f"notify: {why}")
    if for_agents := [name for name in names if found[name].record.labels]:
        raise refusal(f"notify: the secret {for_agents[0]} has labels, so only agents may have it; use one without")


def why_refused(names: Iterable[str], found: Mapping[str, Secret], job: str) -> str:
    """Return why this job, or with '' a task that is not a run of a job, can't use these secrets; '' if it can."""
    for name in names:
        if name not in found:
            english = "there is no secret {0}; an admin can create it: dts secret set {0} {1}"
            return phrase("secret.missing", english, name, f"--job {job}" if job else "--any-task")
        record = found[name].record
        if record.any_task or (job and matches(record.jobs, job)):
            continue
        if job:
            english = "the job {1} may not use the secret {0}; an admin can allow it: dts secret allow {0} {2}"
            options = " ".join(f"--job '{one}'" if "*" in one else f"--job {one}" for one in (*record.jobs, job))
            return phrase("secret.not-this-job", english, name, job, options)
        english = (
            "the secret {0} is not for tasks outside of jobs; run a job that may use it, or an admin can allow all "
            "tasks: dts secret allow {0} --any-task"
        )
        return phrase("secret.not-any-task", english, name)
    return ""


def _why_no_agent(spec: TaskSpec, found: Mapping[str, Secret]) -> str:
    """Return why no agent could ever have the labels of both the task and its secrets, or ''."""
    wanted = dict(spec.labels)
    for name in spec.secret_names:
        for label, value in found[name].record.labels.items():
            if wanted.setdefault(label, value) != value:
                english = "the secret {0} is only for agents with {1}={2}, but the task or another secret needs {1}={3}"
                return phrase("secret.other-label", english, name, label, value, wanted[label])
    return ""
