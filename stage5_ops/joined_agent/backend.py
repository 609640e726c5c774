"""GatewayBackend: gives an agent its lease, its permissions and its tasks' needs from its server. Internal."""

from collections.abc import Sequence
from functools import partial
from typing import Any

from common.domain.attempt import Attempt
from common.domain.errors import CorruptTask, Unavailable
from common.domain.needed import NeededResult
from common.domain.responses import LogPage
from common.domain.status import Answer
from common.domain.task import Task
from stage5_ops.gateway import protocol
from stage5_ops.gateway.conversion import attempt_ids, log_bytes, task_from_wire
from stage5_ops.gateway.protocol import MAX_BATCH, A, Call, Q, Refused
from stage5_ops.joined_agent.client import GatewayClient, Revoked
from stage5_ops.joined_agent.lease import GatewayLeases


class GatewayBackend:
    """The Backend and the start gate of one boot. Thread-safe; raises Unavailable."""

    def __init__(self, client: GatewayClient, leases: GatewayLeases, agent: str, boot: str) -> None:
        self._client, self._agent, self._boot = client, agent, boot
        self.leases = self.renewals = leases
        self.timing = leases.timing

    def start(self, attempts: Sequence[Attempt], agent: str, boot: str) -> list[tuple[Answer, dict[str, Any]]]:
        """Ask for permission to start attempts. `decode` reads the tasks in the answers."""
        answers: list[tuple[Answer, dict[str, Any]]] = []
        for at in range(0, len(attempts), MAX_BATCH):
            request = protocol.StartRequest(boot=boot, attempts=attempt_ids(attempts[at : at + MAX_BATCH]))
            answers += [(Answer(one.answer), one.task or {}) for one in self._ask(protocol.START, request).grants]
        return answers

    def decode(self, document: dict[str, Any]) -> Task:
        """Read a granted task. Raises CorruptTask."""
        try:
            return task_from_wire(document, self._agent, self._boot)
        except (KeyError, TypeError, ValueError) as error:
            raise CorruptTask(f"the server's description of the task can't be read: {error!r}") from error

    def needed(self, task: Task) -> list[NeededResult]:
        results: list[NeededResult] = []
        first: int | None = 0
        while first is not None:
            request = protocol.NeedsRequest(task_id=task.task_id, attempt=task.attempt, boot=self._boot, first=first)
            answer = self._ask(protocol.NEEDS, request)
            for one in answer.needs:
                read = partial(self._output, task, one.task_id) if one.has_output else None
                results.append(NeededResult(one.name, one.status, one.exit_code, one.returned_json, read))
            first = answer.next
        return results

    def _output(self, task: Task, need: str, offset: int) -> LogPage:
        request = protocol.NeededOutputRequest(
            task_id=task.task_id, attempt=task.attempt, boot=self._boot, need=need, offset=offset
        )
        answer = self._ask(protocol.NEEDED_OUTPUT, request)
        data = log_bytes(answer)
        return LogPage("", offset, offset + len(data), data, answer.complete, answer.lost)

    def _ask(self, call: Call[Q, A], request: Q) -> A:
        try:
            return self._client.call(call, request)
        except (Refused, Revoked) as error:
            # The attempt or the lease is not ours any more. The caller waits until the poll or a renewal ends it.
            self._client.back_off(str(error))
            raise Unavailable(str(error)) from error
