"""Finds the secrets that the runs of a job would lack."""

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace

from common.domain.errors import DtsError
from common.features.admission.mistake import Advice
from common.features.workflows.function_names import tasks_by_path
from common.text.name_patterns import matches
from stage5_ops.access.secrets.operations import StoreSecrets
from stage5_ops.automation.jobs.model import Job
from stage5_ops.console.page_request import PageRequest


def missing_secrets(visit: PageRequest, job_id: str, job: Job) -> Iterator[Advice]:
    """Yield warnings. The job is valid, because an admin may create or change the secret later."""
    refused = _refused(visit, job_id, {name for task in job.tasks.values() for name in task.secrets.values()})
    for path, task in tasks_by_path(job.task, job.workflow).items():
        for variable, name in task.secrets.items():
            if name in refused:
                yield Advice((*path, "secrets"), "", visit.words("editor.secret-refused", variable=variable))


def _refused(visit: PageRequest, job_id: str, names: set[str]) -> set[str]:
    """Return those of the secrets that don't exist or don't allow the job; none if the server does not answer."""
    if names:
        with suppress(DtsError):
            # The job need not be in the project that the menu has selected.
            secrets = StoreSecrets.on(replace(visit, project="").context.service).list_secrets()["secrets"]
            allowed = [secret for secret in secrets if secret["anyTask"] or matches(secret["jobs"], job_id)]
            return names - {secret["name"] for secret in allowed}
    return set()
