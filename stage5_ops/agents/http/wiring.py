"""Builds the field `http` into an agent of stage 5, direct or joined."""

from common.executors.lookup import custom_types
from common.features.stage5.fields import EXPECT_TEXT
from common.features.upgrades.agents import STRICT_HTTP
from common.features.upgrades.versions import HTTP
from stage1_mvp.agent.process import AgentProcess
from stage5_ops.agents.http.executor import HttpExecutor
from stage5_ops.agents.users.task_users import AgentUsers


def support_http(process: AgentProcess, users: AgentUsers) -> None:
    """Call it before all else that wraps the executors, so that a call has its values, secrets and files."""
    if "SHELL" in custom_types(users.loaded):
        # That executor may allow only some commands, or confine them. A call would get around it.
        return
    process.executors = {**process.executors, "SHELL": HttpExecutor(process.executors["SHELL"], users.context_of)}
    process.supported_task_fields += [HTTP, EXPECT_TEXT, STRICT_HTTP]
