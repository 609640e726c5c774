"""The hook by which stage 5 checks the secrets of tasks before they are stored. Internal."""

from collections.abc import Iterable

from common.domain.errors import Rejected
from common.domain.task import TaskSpec
from common.process.plugins import plugin_modules
from common.store.tasks import TaskStore


def require_secrets(store: TaskStore, tasks: Iterable[TaskSpec], refusal: type[Rejected], job: str = "") -> None:
    """Raise `refusal` if a task names a secret that is missing, or that it may not use. `job` is their job's id."""
    if using := [task for task in tasks if task.secrets or task.secret_files]:
        for module in plugin_modules("checks"):
            module.check_secrets(store, using, job, refusal)
