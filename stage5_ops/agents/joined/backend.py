"""GatewayBackend: gives an agent its lease, its permissions and its tasks' needs from its server."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from common.domain.attempt import Attempt
from common.domain.batches import batches
from common.domain.errors import CorruptTask, Unavailable
from common.domain.needed import GrantedNeeds, NeededResult, NeededUpload
from common.domain.responses import LogPage
from common.domain.status import Answer
from common.domain.task import Task
from common.features.stage5.secret_values import GRANTED, SecretValues
from stage5_ops.agents.joined.client import GatewayClient, Revoked
from stage5_ops.agents.joined.lease import GatewayLeases
from stage5_ops.base.agent_api import protocol
from stage5_ops.base.agent_api.conversion import attempt_ids, page_from_wire, task_from_wire
from stage5_ops.base.agent_api.errors import Refused
from stage5_ops.base.agent_api.protocol import MAX_BATCH, A, Call, Q

_NEEDS = "granted:needs"
"""The key under which `read_grants` passes a task's GrantedNeeds to `decode`."""


class GatewayBackend:
    """The Backend and the start gate of one boot. Thread-safe; raises Unavailable.

    `inputs` downloads the needs of tasks. With connections of its own, no start waits behind those on a slow link.
    """

    def __init__(
        self, client: GatewayClient, leases: GatewayLeases, agent: str, boot: str, inputs: GatewayClient | None = None
    ) -> None:
        self._client, self._agent, self._boot = client, agent, boot
        self._inputs = inputs or client
        self.leases = self.renewals = leases
        self.timing = leases.timing
        self.takes_results = False
        """Whether a request to start may bring results. After a failure, one without results must succeed first."""

    def start(self, attempts: Sequence[Attempt], agent: str, boot: str) -> list[tuple[Answer, dict[str, Any]]]:
        """Ask for permission to start attempts. `decode` reads the tasks in the answers."""
        return self._grants(attempts, boot, confirm=False)

    def confirm(self, attempts: Sequence[Attempt], agent: str, boot: str) -> list[Answer]:
        """Ask whether attempts that run already still count."""
        return [answer for answer, _ in self._grants(attempts, boot, confirm=True)]

    def _grants(self, attempts: Sequence[Attempt], boot: str, *, confirm: bool) -> list[tuple[Answer, dict[str, Any]]]:
        grants: list[tuple[Answer, dict[str, Any]]] = []
        for batch in batches(attempts, MAX_BATCH):
            asked = attempt_ids(batch)
            request = protocol.StartRequest(boot=boot, attempts=asked, confirm=confirm)
            answer = _ask(self._client, protocol.START, request)
            grants += read_grants(answer)
            self.takes_results = not confirm
        return grants

    def decode(self, document: dict[str, Any]) -> Task:
        """Read a granted task. Raises CorruptTask."""
        try:
            task = task_from_wire(document, self._agent, self._boot)
            if _NEEDS in document:
                task = replace(task, granted_needs=document[_NEEDS])
            return replace(task, secret_values=document[GRANTED]) if GRANTED in document else task
        except (KeyError, TypeError, ValueError) as error:
            raise CorruptTask(f"the server's description of the task can't be read: {error!r}") from error

    def needed_results(self, task: Task) -> list[NeededResult]:
        results: list[NeededResult] = []
        first: int | None = 0
        while first is not None:
            request = protocol.NeedsRequest(task_id=task.task_id, attempt=task.attempt, boot=self._boot, first=first)
            answer = _ask(self._inputs, protocol.NEEDS, request)
            for need in answer.needs:
                read = partial(self._output, task, need.task_id) if need.has_output else None
                results.append(_result(need, read))
            first = answer.next
        return results

    def _output(self, task: Task, need: str, offset: int) -> LogPage:
        request = protocol.NeededOutputRequest(
            task_id=task.task_id, attempt=task.attempt, boot=self._boot, need=need, offset=offset
        )
        return page_from_wire(_ask(self._inputs, protocol.NEEDED_OUTPUT, request), offset)


def _ask(client: GatewayClient, call: Call[Q, A], request: Q) -> A:
    try:
        return client.call(call, request)
    except (Refused, Revoked) as error:
        # The attempt or the lease is not ours any more. The caller waits until the poll or a renewal ends it.
        client.back_off(str(error))
        raise Unavailable(str(error)) from error


def read_grants(answer: protocol.StartAnswer) -> list[tuple[Answer, dict[str, Any]]]:
    """Convert the answers of the start gate for an AssignedInbox."""
    grants = [(Answer(grant.answer), _granted(grant)) for grant in answer.grants]
    needs: dict[str, GrantedNeeds] = {}
    for shared in answer.needed:
        needs |= dict.fromkeys(shared.task_ids, _granted_needs(shared.needs))
    for _, document in grants:
        if document.get("taskId") in needs:
            document[_NEEDS] = needs[document["taskId"]]
    return grants


def _granted_needs(needs: Sequence[protocol.WholeNeeded]) -> GrantedNeeds:
    results = [_result(need, partial(page_from_wire, need.output) if need.output else None) for need in needs]
    uploads = [
        NeededUpload(need.task_id, need.name, need.artifacts_attempt) for need in needs if need.artifacts_attempt
    ]
    return GrantedNeeds(results, uploads)


def _result(need: protocol.Needed, read: Callable[[int], LogPage] | None) -> NeededResult:
    return NeededResult(
        need.name,
        need.status,
        need.exit_code,
        need.returned_json,
        read,
        need.large_value,
        need.masked,
        need.is_http_call,
        need.output_flaw,
    )


def _granted(grant: protocol.Grant) -> dict[str, Any]:
    return (grant.task or {}) | ({GRANTED: SecretValues(grant.secret_values)} if grant.secret_values else {})
