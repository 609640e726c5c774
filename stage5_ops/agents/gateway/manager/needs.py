"""JoinedNeeds: `needs` and `needs/output`. An agent reads only what one of its running attempts needs. Internal."""

from common.domain.needed import NeededResult
from common.domain.output import as_text
from common.features.outputs.needed import NeededResults
from common.store.tasks import TaskStore
from stage5_ops.agents.enrollment.identity_store import Identity
from stage5_ops.base.agent_api import protocol
from stage5_ops.base.agent_api.conversion import log_to_wire
from stage5_ops.base.agent_api.errors import Refused
from stage5_ops.base.agent_api.needs import needs_of
from stage5_ops.base.agent_api.protocol import NEEDS_PAGE


class JoinedNeeds:
    """Thread-safe; raises Refused and Unavailable."""

    def __init__(self, store: TaskStore) -> None:
        self._store, self._needed = store, NeededResults(store.redis, store.keys)

    def results(self, who: Identity, request: protocol.NeedsRequest) -> protocol.NeedsAnswer:
        """Return how the needed tasks ended, a page at a time."""
        needs = needs_of(self._store, who.agent, request, request.boot)
        after = request.first + NEEDS_PAGE
        page = needs.task_ids[request.first : after]
        found = list(map(_needed, page, self._needed.by_id(page, needs.workflow, needs.input)))
        return protocol.NeedsAnswer(needs=found, next=after if after < len(needs.task_ids) else None)

    def output(self, who: Identity, request: protocol.NeededOutputRequest) -> protocol.NeededOutputAnswer:
        """Return a part of a needed task's output."""
        needs = needs_of(self._store, who.agent, request, request.boot)
        if request.need not in needs.task_ids:
            raise Refused("NOT_YOURS", "the task does not need that one; ask for a `taskId` from the answer of `needs`")
        (result,) = self._needed.by_id([request.need], needs.workflow, needs.input)
        if not result.read:
            return protocol.NeededOutputAnswer(complete=True, lost=0)
        page = result.read(request.offset)
        data = log_to_wire(as_text(page.data))
        return protocol.NeededOutputAnswer(**data, complete=bool(page.complete), lost=page.lost)


def _needed(task_id: str, result: NeededResult) -> protocol.Needed:
    return protocol.Needed(
        task_id=task_id,
        name=result.name,
        status=result.status,
        exit_code=result.exit_code,
        returned_json=result.returned_json,
        has_output=result.read is not None,
        large_value=result.large_value,
        masked=result.masked,
    )
