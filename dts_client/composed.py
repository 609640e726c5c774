"""The base of `Step`, for the modules that `Step` itself imports. Internal."""

from abc import ABC, abstractmethod
from collections.abc import Collection
from typing import Any


class Composed(ABC):
    """The base of `Step`, which can be given in place of a task or a workflow."""

    @abstractmethod
    def _as_task(self) -> dict[str, Any]:
        """Return the fields of its task. Raises InvalidTask if it needs a workflow."""

    @abstractmethod
    def _as_workflow(self, job_params: Collection[str] = ()) -> dict[str, Any]:
        """Return the tasks of its workflow by their names."""
