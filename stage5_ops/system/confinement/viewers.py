"""ViewerService: hides the passwords in definitions from callers who may only view them.

The API and the console read everything through it, so no route or page can forget to hide them.
"""

from collections.abc import Callable, Collection
from typing import Any

from common.domain.rights import Role
from common.features.operations.declarations import Operation
from common.service.tasks import ServiceProxy, TaskService
from stage5_ops.base.hidden_passwords import without_passwords


class ViewerService(ServiceProxy):
    """The service for one request. `exempt` has the projects in which the caller is an operator."""

    def __init__(self, service: TaskService, exempt: Collection[str]) -> None:
        self._service = service
        self._exempt = exempt

    def _method(self, operation: Operation) -> Callable[..., Any]:
        method: Callable[..., Any] = getattr(self._service, operation.name)
        if operation.role is not Role.VIEWER:
            return method
        return lambda *given, **named: without_passwords(method(*given, **named), self._exempt)
