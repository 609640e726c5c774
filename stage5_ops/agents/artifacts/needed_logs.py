"""Lets a direct agent get the logs of needed tasks that have left Redis."""

from functools import partial

from common.domain.errors import Rejected, Unavailable
from common.domain.needed import NeededResult
from common.domain.responses import LogPage
from common.domain.task import Task
from common.features.outputs.attempt_logs import LogReader
from common.features.outputs.needed import NeededResults
from common.features.upgrades.versions import ARCHIVED_INPUT
from common.startup.resources import Resources
from stage1_mvp.agent.backend import RedisBackend
from stage1_mvp.agent.process import AgentProcess
from stage5_ops.agents.artifacts.server import Server
from stage5_ops.base.agent_api import protocol
from stage5_ops.base.agent_api.conversion import page_from_wire


class DirectBackend(RedisBackend):
    """Reads a log from Redis while it is there, and otherwise asks a task-manager."""

    def __init__(self, resources: Resources, managers: Server) -> None:
        super().__init__(resources)
        self._redis, self._keys, self._managers = resources.redis(), resources.keys, managers
        self._logs = LogReader(self._redis, self._keys)

    def needed_results(self, task: Task) -> list[NeededResult]:
        return NeededResults(self._redis, self._keys, partial(self._read_log, task)).of(task)

    def _read_log(self, task: Task, need: str, attempt: int, offset: int, limit: int) -> LogPage:
        if not self._logs.has_left(need, attempt):
            page = self._logs.read(need, attempt, offset, limit)
            # A log that left meanwhile would look empty.
            if not self._logs.has_left(need, attempt):
                return page
        request = protocol.NeededOutputRequest(
            task_id=task.task_id, attempt=task.attempt, boot=task.boot, need=need, offset=offset
        )
        try:
            return page_from_wire(self._managers.call(protocol.NEEDED_OUTPUT, request), offset)
        except Rejected as error:
            # If the attempt is not ours any more, it is cancelled soon.
            raise Unavailable(str(error)) from error


def support_archived_input(process: AgentProcess) -> None:
    """Announce that this boot has a DirectBackend, unless a custom executor may read `Task.needed`."""
    if not process.custom_types:
        process.supported_task_fields.append(ARCHIVED_INPUT)
