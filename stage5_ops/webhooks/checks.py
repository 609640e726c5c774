"""Checks that a hook may use its secret. It needs no key. Internal."""

from common.domain.phrases import phrase
from common.store.tasks import TaskStore
from stage5_ops.secrets.checks import why_refused
from stage5_ops.secrets.store import SecretStore


def why_unusable(store: TaskStore, job_id: str, name: str) -> str:
    """Return why the hook of this job can't use the secret `name`, or ''. Raises Unavailable."""
    found = SecretStore(store).read([name])
    if why := why_refused([name], found, job_id):
        return why
    if found[name].record.labels:
        english = "the secret {0} has labels, so only agents may have it; remove them: dts secret allow {0} --any-agent"
        return phrase("hook.labels", english, name)
    return ""
