"""Checks that a hook may use its secret, and decrypts that."""

from typing import cast

from common.features.stage5.teams.names import Names
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.access.secrets.checks import why_refused
from stage5_ops.access.secrets.store import SecretError, SecretStore
from stage5_ops.access.secrets.vault import Vault


def why_unusable(store: TaskStore, job_id: str, name: str) -> str:
    """Return why the hook of this job can't use the secret `name`, or ''. Needs no key; raises Unavailable."""
    try:
        found = SecretStore(store).read_for(Names(store).project(job_id), [name])
    except SecretError as error:
        return cast(str, error.args[0])
    if why := why_refused([name], found, job_id):
        return why
    if found[name].record.labels:
        english = "the secret {0} has labels, so only agents may have it; remove them: dts secret allow {0} --any-agent"
        return phrase("hook.labels", english, name)
    return ""


def reveal(store: TaskStore, job_id: str, name: str) -> str:
    """Return the value of a hook's secret, in a task-manager. Raises SecretError and Unavailable."""
    try:
        return Vault(store).reveal([name], job_id, project=Names(store).project(job_id))[name]
    except SecretError as error:
        # The vault's text about labels is for agents.
        raise SecretError(why_unusable(store, job_id, name) or str(error)) from None
