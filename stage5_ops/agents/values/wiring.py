"""Builds `returns` and $TASK_PARAMS into an agent of stage 5, direct or joined."""

from functools import partial

from common.features.stage5.fields import LARGE_PARAMS, PARAM_FILES
from common.features.upgrades.versions import RETURNS
from stage1_mvp.agent.process import AgentProcess
from stage5_ops.agents.secrets.wiring import owner_of
from stage5_ops.agents.users.task_users import AgentUsers
from stage5_ops.agents.values.executor import ValuesExecutor


def support_values(process: AgentProcess, users: AgentUsers) -> None:
    """Call it before `support_secrets`, which then masks the values. The agent must report through ValuesReport."""
    owner, work_dir = partial(owner_of, users), process.work_directory.path.absolute()
    process.executors = {
        type_: ValuesExecutor(executor, owner, work_dir) for type_, executor in process.executors.items()
    }
    process.supported_task_fields += [RETURNS, PARAM_FILES, LARGE_PARAMS]
