"""Endpoints: answers the requests of joined agents through a task-manager, without HTTP or waiting. Internal."""

from common.domain.errors import Rejected, Unavailable
from common.service.tasks import TaskService
from stage5_ops.agents.gateway.operations import Gateway
from stage5_ops.base.agent_api.calls import CALLS
from stage5_ops.base.agent_api.errors import Refused
from stage5_ops.base.agent_api.parsing import too_large
from stage5_ops.base.agent_api.protocol import PREFIX


class Endpoints:
    """Thread-safe."""

    def __init__(self, service: TaskService, lease_seconds: float) -> None:
        """`service` is a StoreService or a RemoteService."""
        self._gateway, self._lease = Gateway.on(service), lease_seconds

    def answer(self, path: str, credential_hash: str, body: bytes) -> bytes:
        """Return the answer as JSON. Raises Refused, and Unavailable if the request should be repeated."""
        call = CALLS.get(path)
        if call is None:
            raise unknown_path()
        if len(body) > call.largest:
            raise too_large(call)
        try:
            code, text = self._gateway.agent_request(path, credential_hash, body.decode(), self._lease)
        except UnicodeDecodeError:
            raise Refused("NOT_JSON", "the body is not UTF-8") from None
        except Rejected as error:
            # Not the agent's fault: for example, an older task-manager lacks the operation.
            raise Unavailable(str(error)) from error
        if code:
            raise Refused(code, text)
        return text.encode()


def unknown_path() -> Refused:
    """Return the refusal of a path that is not part of the protocol."""
    names = ", ".join(call.name for call in CALLS.values())
    return Refused("NOT_FOUND", f"this server speaks {PREFIX} with join, {names}; it may be older than the agent")
