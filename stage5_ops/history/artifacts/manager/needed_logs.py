"""NeededLogs: serves the logs of needed tasks to agents, from Redis or the archive."""

from functools import partial

from common.features.outputs.needed import NeededResults
from common.store.tasks import TaskStore
from stage5_ops.base.agent_api import protocol
from stage5_ops.base.agent_api.conversion import page_to_wire
from stage5_ops.base.agent_api.errors import Refused
from stage5_ops.base.agent_api.needs import needs_of
from stage5_ops.history.archive.reading.store import ReadingStore


class NeededLogs:
    """Thread-safe; raises Refused and Unavailable."""

    def __init__(self, store: TaskStore) -> None:
        self._store = store

    def page(self, agent: str, request: protocol.NeededOutputRequest) -> protocol.NeededOutputAnswer:
        """Return a part of a needed task's output."""
        store = self._store
        needs = needs_of(store, agent, request, request.boot)
        if request.need not in needs.task_ids:
            raise Refused("NOT_YOURS", "the task does not need that one; ask for a `taskId` from the answer of `needs`")
        read_log = partial(store.read_input, request.task_id) if isinstance(store, ReadingStore) else None
        (result,) = NeededResults(store.redis, store.keys, read_log).by_id([request.need], needs.workflow, needs.input)
        if not result.read:
            return protocol.NeededOutputAnswer(complete=True, lost=0)
        return page_to_wire(result.read(request.offset))
