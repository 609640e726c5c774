"""JoinedNeeds: the results that come with `start`, and `needs` for the others.

An agent reads only what one of its running attempts needs. Nothing is kept between requests, so nothing can be stale.
"""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from itertools import islice

from common.domain.ids import name_of
from common.domain.needed import NeededResult
from common.domain.result import Reason
from common.domain.task import Task
from common.features.outputs.needed import NeededResults, needed_result
from common.features.stage5.trust import gives
from common.store.pipelining import Pipelined
from common.store.tasks import TaskStore
from stage5_ops.agents.enrollment.identity_store import Identity
from stage5_ops.agents.gateway.manager.needs_store import NeedsStore, StoredNeed
from stage5_ops.base.agent_api import protocol
from stage5_ops.base.agent_api.conversion import page_to_wire
from stage5_ops.base.agent_api.needs import Needs, needs_of
from stage5_ops.base.agent_api.protocol import NEEDS_PAGE

MAX_GRANTED_BYTES = 131_072
"""How many bytes of values and output come with one answer of `start`. All of its tasks wait for them."""
MAX_GRANTED_NEEDS = 200
"""How many needed tasks one answer of `start` describes."""


class JoinedNeeds:
    """Thread-safe; raises Refused and Unavailable."""

    def __init__(self, store: TaskStore) -> None:
        self._store, self._needed = store, NeededResults(store.redis, store.keys)
        self._whole = NeedsStore(store)

    def of_granted(self, tasks: Sequence[Task]) -> Pipelined[list[protocol.SharedNeeds]]:
        """Return the results that these tasks need, if they are small and complete.

        A task gets all of its results or none, so that they are from one moment.
        """
        groups = _by_needs(tasks)
        if not groups:
            return []
        stored = yield from self._whole.read([need for needs in groups for need in needs.task_ids], MAX_GRANTED_BYTES)
        unread = iter(stored)
        shared = []
        for needs, task_ids in groups.items():
            found = map(
                partial(_whole_needed, needs), needs.task_ids, islice(unread, len(needs.task_ids)), strict=False
            )
            whole = [need for need in found if need]
            if len(whole) == len(needs.task_ids):
                shared.append(protocol.SharedNeeds(task_ids=task_ids, needs=whole))
        return shared

    def results(self, who: Identity, request: protocol.NeedsRequest) -> protocol.NeedsAnswer:
        """Return how the needed tasks ended, a page at a time."""
        needs = needs_of(self._store, who.agent, request, request.boot)
        after = request.first + NEEDS_PAGE
        page = needs.task_ids[request.first : after]
        found = list(map(_needed, page, self._needed.by_id(page, needs.workflow, needs.input), strict=False))
        return protocol.NeedsAnswer(needs=found, next=after if after < len(needs.task_ids) else None)


def _by_needs(tasks: Sequence[Task]) -> dict[Needs, list[str]]:
    """Group the ids of tasks that get the same results. Tasks beyond MAX_GRANTED_NEEDS are left out."""
    groups: dict[Needs, list[str]] = {}
    left = MAX_GRANTED_NEEDS
    for task in tasks:
        if not task.spec.needs:
            continue
        needs = Needs(tuple(task.spec.needs), task.workflow, task.trust.input)
        if needs in groups:
            groups[needs].append(task.task_id)
        elif len(needs.task_ids) <= left:
            groups[needs] = [task.task_id]
            left -= len(needs.task_ids)
    return groups


def _whole_needed(needs: Needs, task_id: str, stored: StoredNeed | None) -> protocol.WholeNeeded | None:
    """Returns None if the agent has to ask: the result is large or damaged, or its output is still on its way."""
    if stored is None:
        return None
    fields = stored.fields
    try:
        attempt = int(fields.attempt or 0)
        read = partial(stored.log.page, attempt)
        result = needed_result(name_of(task_id, needs.workflow), needs.input, fields, stored.returned, read)
        output = page_to_wire(result.read(0)) if result.read else None
        # A value that is not UTF-8 would fail the whole answer.
        result.returned_json.encode()
    except ValueError:
        # Damaged data must not keep the other tasks from starting.
        return None
    if output and not output.complete:
        return None
    # A task that was skipped after a retry still has the files of its earlier run.
    has_files = stored.has_files and fields.reason != Reason.SKIPPED and gives(needs.input, fields.trusted == "1")
    if stored.is_http_call:
        result = replace(result, is_http_call=True)
    return protocol.WholeNeeded(
        **vars(_needed(task_id, result)), output=output, artifacts_attempt=attempt if has_files else None
    )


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
        is_http_call=result.is_http_call,
        output_flaw=result.output_flaw,
    )
