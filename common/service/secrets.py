"""The hook by which stage 5 checks the secrets of tasks before they are stored. Internal."""

from collections.abc import Iterable

from common.domain.errors import Rejected
from common.domain.notify import NotifyValue, secrets_of_receivers
from common.domain.task import TaskSpec
from common.process.plugins import plugin_modules
from common.store.tasks import TaskStore


def require_secrets(store: TaskStore, tasks: Iterable[TaskSpec], refusal: type[Rejected], job: str = "") -> None:
    """Raise `refusal` if a task names a secret that is missing, or that it may not use. `job` is their job's id."""
    if using := [task for task in tasks if task.secrets or task.secret_files]:
        for module in plugin_modules("checks"):
            module.check_secrets(store, using, job, refusal)


def require_receivers(
    store: TaskStore, notify: Iterable[NotifyValue | None], refusal: type[Rejected], job: str = ""
) -> None:
    """Do the same for receivers like `secret:NAME`.

    It is not for retries and runs of jobs: a receiver that was removed later must not keep them from running.
    """
    if names := [name for value in notify if value for name in secrets_of_receivers(value)]:
        for module in plugin_modules("checks"):
            module.check_receivers(store, names, job, refusal)
