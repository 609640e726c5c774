"""The position of a task among tasks that submit each other (automation/descendants/scripts/descendants.lua)."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Self


@dataclass(frozen=True, slots=True)
class Family:
    """The parent and the children of a task."""

    parent: str = ""
    """The id of the task that has submitted it or its workflow."""
    count: int = 0
    """How many tasks and workflows its attempts have submitted."""
    tasks: tuple[str, ...] = ()
    workflows: tuple[str, ...] = ()
    """With `tasks`: the ids of the first 20 of them."""
    path: str = ""
    """It begins with the paths of all its ancestors. Documents don't have it."""
    first_ancestor: str = ""
    """If it has a parent: the id of the family's first task, or of the outermost workflow around that task."""

    @classmethod
    def of(cls, fields: Mapping[str, str]) -> Self:
        """Read the hash of a task that has the field `ancestry`."""
        first = [name.split(":") for name in fields.get("submittedFirst", "").split()]
        tasks, workflows = (tuple(run for kind, run in first if kind == wanted) for wanted in ("task", "workflow"))
        count = int(fields.get("submittedCount", 0))
        parent, path = fields.get("submittedBy", ""), fields["ancestry"]
        return cls(parent, count, tasks, workflows, path, parent and path.partition("@")[0].partition(":")[2])

    def document(self) -> dict[str, Any]:
        """Return its members of a task's document."""
        submitted = self.count and {"count": self.count, "tasks": [*self.tasks], "workflows": [*self.workflows]}
        ancestors = {"submittedBy": self.parent or None, "firstAncestor": self.first_ancestor or None}
        return {**ancestors, "submitted": submitted or None}

    @classmethod
    def from_document(cls, task: Mapping[str, Any]) -> Family:
        """Read a task's document."""
        parent, first = task.get("submittedBy") or "", task.get("firstAncestor") or ""
        if submitted := task.get("submitted"):
            return cls(parent, submitted["count"], tuple(submitted["tasks"]), tuple(submitted["workflows"]), "", first)
        return cls(parent, first_ancestor=first) if parent else NO_FAMILY


NO_FAMILY = Family()
