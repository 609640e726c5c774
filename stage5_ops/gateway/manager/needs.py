"""JoinedNeeds: `needs` and `needs/output`. An agent reads only what one of its running attempts needs. Internal."""

import json
from collections.abc import Sequence

from common.domain.needed import NeededResult
from common.domain.output import as_text
from common.domain.status import Status
from common.store.needed import NeededResults
from common.store.tasks import TaskStore
from common.transports.redis.client import redis_errors
from stage5_ops.enrollment.identities import Identity
from stage5_ops.gateway import protocol
from stage5_ops.gateway.conversion import log_to_wire
from stage5_ops.gateway.protocol import NEEDS_PAGE, Refused


class JoinedNeeds:
    """Thread-safe; raises Refused and Unavailable."""

    def __init__(self, store: TaskStore) -> None:
        self._store, self._needed = store, NeededResults(store.redis, store.keys)

    def results(self, who: Identity, request: protocol.NeedsRequest) -> protocol.NeedsAnswer:
        """Return how the needed tasks ended, a page at a time."""
        needs, workflow = needs_of(self._store, who.agent, request, request.boot)
        after = request.first + NEEDS_PAGE
        page = needs[request.first : after]
        found = list(map(_needed, page, self._needed.by_id(page, workflow)))
        return protocol.NeedsAnswer(needs=found, next=after if after < len(needs) else None)

    def output(self, who: Identity, request: protocol.NeededOutputRequest) -> protocol.NeededOutputAnswer:
        """Return a part of a needed task's output."""
        needs, workflow = needs_of(self._store, who.agent, request, request.boot)
        if request.need not in needs:
            raise Refused("NOT_YOURS", "the task does not need that one; ask for a `taskId` from the answer of `needs`")
        (result,) = self._needed.by_id([request.need], workflow)
        if not result.read:
            return protocol.NeededOutputAnswer(complete=True, lost=0)
        page = result.read(request.offset)
        data = log_to_wire(as_text(page.data))
        return protocol.NeededOutputAnswer(**data, complete=bool(page.complete), lost=page.lost)


def needs_of(store: TaskStore, agent: str, request: protocol.AttemptId, boot: str) -> tuple[Sequence[str], str]:
    """Return the ids that the attempt's task needs, and its workflow."""
    names = ["status", "attempt", "agent", "boot", "needs", "workflow"]
    with redis_errors():
        *state, needs, workflow = store.redis.hmget(store.keys.task(request.task_id), names)
    if state != [Status.RUNNING, str(request.attempt), agent, boot]:
        raise Refused("NOT_YOURS", "the attempt does not run in this boot; don't start its command")
    return json.loads(needs or "[]"), str(workflow or "")


def _needed(task_id: str, result: NeededResult) -> protocol.Needed:
    return protocol.Needed(
        task_id=task_id,
        name=result.name,
        status=result.status,
        exit_code=result.exit_code,
        returned_json=result.returned_json,
        has_output=result.read is not None,
    )
