"""Builds secrets into an agent of stage 5, direct or joined. Internal."""

from common.domain.task import Task
from common.domain.versions import SECRET_FILES, SECRETS
from stage1_mvp.agent.process import AgentProcess
from stage5_ops.secrets.agent.executor import SecretsExecutor
from stage5_ops.secrets.agent.files import Owner, remove_abandoned_files
from stage5_ops.users.task_users import AgentUsers


def support_secrets(process: AgentProcess, users: AgentUsers) -> None:
    """Let this boot run tasks with secrets. Call it before `process.lease` and `process.task_runner`."""

    def owner_of(task: Task) -> Owner | None:
        entry = users.user_of(task)
        return (entry.pw_uid, entry.pw_gid) if entry else None

    remove_abandoned_files()
    work_dir = process.workplace.path
    process.executors = {type_: SecretsExecutor(one, owner_of, work_dir) for type_, one in process.executors.items()}
    process.fields += [SECRETS, SECRET_FILES]
