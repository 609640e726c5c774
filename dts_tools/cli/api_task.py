"""A task as commands get it: from the store with its model, or from the API with its document."""

from collections.abc import Mapping
from dataclasses import dataclass, field, fields
from typing import TYPE_CHECKING, Any, Self

from dts_client import task as client

if TYPE_CHECKING:
    from common.domain.task import Task

type AnyTask = Task | ApiTask


@dataclass(frozen=True, slots=True)
class ApiTask(client.Task):
    """A task of dts_client that keeps the API's document, so that it can be printed without the models."""

    document: Mapping[str, Any] = field(kw_only=True)

    @classmethod
    def of(cls, document: Mapping[str, Any]) -> Self:
        """Read the API's answer. Raises Unanswered if it is not a task."""
        task = client.task_of(document)
        shown = {name: value for name, value in document.items() if name != "logs"}
        return cls(**{one.name: getattr(task, one.name) for one in fields(task)}, document=shown)


def json_of(task: AnyTask) -> Mapping[str, Any]:
    """Return the task as `--json` prints it."""
    if isinstance(task, ApiTask):
        return task.document
    from common.features.queries.documents import task_document

    return task_document(task)
