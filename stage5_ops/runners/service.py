"""Internal. RunnerService: the operations as a runner sees them."""

from collections.abc import Callable, Sequence
from typing import Any

from common.service.tasks import TaskService
from stage4_api.api.problems import FORBIDDEN, Problem


class RunnerService:
    """Refuses every operation that it does not define."""

    def __init__(self, service: TaskService, name: str, jobs: Sequence[str]) -> None:
        self._service, self._name, self._jobs = service, name, list(jobs)

    def __getattr__(self, name: str) -> Callable[..., Any]:
        def refuse(*_: Any, **__: Any) -> Any:
            raise Problem(FORBIDDEN, "a runner can only run its jobs, and read and cancel their runs")

        return refuse
