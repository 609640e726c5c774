"""Fits an agent of stage 5, direct or joined, to the limits of its container or service."""

import logging
import os

from common.executors.containment.cgroups import SHARED_GROUP_ADVICE
from common.executors.lookup import custom_types
from common.features.upgrades.agents import CANT_LIMIT, LIMITED_TYPES
from stage1_mvp.agent.process import AgentProcess
from stage5_ops.agents.capacity.memory_kills import MemoryCause, MemoryKills
from stage5_ops.agents.capacity.slots import slots_warning
from stage5_ops.agents.users.task_users import AgentUsers
from stage5_ops.base.container import Container

log = logging.getLogger("dts.agent")

_CONTROLLERS = {"memory": "memory", "processes": "pids"}
_NO_GROUPS = "it has no control groups for that"


def support_capacity(process: AgentProcess, users: AgentUsers) -> None:
    """Call it after `support_dependencies`, so that an install that was killed also names its cause."""
    container = Container()
    if warning := slots_warning(process.resources.settings, container):
        log.warning("%s", warning)
    fields, reason = _unenforceable_fields(process, users, container)
    if fields:
        process.supported_task_fields.extend(CANT_LIMIT[field] for field in fields)
        log.info("this agent accepts no tasks with `%s`: %s", "` or `".join(fields), reason)
    if limit := container.memory():
        kills = process.resources.close_later(MemoryKills(limit, process.resources.clock))
        if process.fence_link.last_kill and kills.counts().reached:
            log.warning("this agent was restarted, perhaps because %s", kills.cause)
        process.executors = {type_: MemoryCause(executor, kills) for type_, executor in process.executors.items()}


def _unenforceable_fields(process: AgentProcess, users: AgentUsers, container: Container) -> tuple[list[str], str]:
    """Return the limits that this agent can't enforce, and why."""
    settings = process.resources.settings
    if LIMITED_TYPES & custom_types(users.loaded):
        # An executor that replaces a built-in one may have its own way to enforce limits.
        return [], ""
    fence = process.fence_link.fence_pid
    if settings.cgroups != "auto" or fence is None:
        return list(_CONTROLLERS), _NO_GROUPS
    own_pids = {os.getpid(), fence}
    controllers = container.controllers_for_tasks(own_pids)
    fields = [field for field, controller in _CONTROLLERS.items() if controller not in controllers]
    return fields, SHARED_GROUP_ADVICE if container.is_group_shared(own_pids) else _NO_GROUPS
