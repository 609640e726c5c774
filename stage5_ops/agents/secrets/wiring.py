"""Builds secrets into an agent of stage 5, direct or joined."""

from functools import partial

from common.domain.task import Task
from common.features.upgrades.versions import SECRET_FILES, SECRETS
from stage1_mvp.agent.process import AgentProcess
from stage5_ops.access.secrets.forms import printed_forms
from stage5_ops.agents.secrets.executor import SecretsExecutor
from stage5_ops.agents.secrets.files import Owner, remove_abandoned_files
from stage5_ops.agents.secrets.results import ResultMasker
from stage5_ops.agents.users.task_users import AgentUsers


def support_secrets(process: AgentProcess, users: AgentUsers) -> None:
    """Let this boot run tasks with secrets. Call it before `process.lease` and `process.task_runner`."""
    remove_abandoned_files()
    owner, work_dir = partial(owner_of, users), process.work_directory.path
    process.executors = {
        type_: SecretsExecutor(executor, owner, work_dir) for type_, executor in process.executors.items()
    }
    process.supported_task_fields += [SECRETS, SECRET_FILES]
    process.progress_files.has_secret = _has_secret


def _has_secret(task: Task, text: str) -> bool:
    return bool(task.secret_values) and ResultMasker(printed_forms(task.secret_values.values())).text(text) != text


def owner_of(users: AgentUsers, task: Task) -> Owner | None:
    """Return who must own the files of a task; None for the agent's user."""
    entry = users.user_of(task)
    return (entry.pw_uid, entry.pw_gid) if entry else None
