"""Finds the bundles of a stored definition, and compares them."""

import re
from collections.abc import Mapping, Sequence
from typing import Any

Fields = Mapping[str, Any]


def is_files_field(name: str) -> bool:
    """Return whether a field like `task.files` names a bundle. `task.kwargs.files` does not."""
    return bool(re.fullmatch(r"(task\.|workflow\.(tasks\.[^.]+\.)?)?files", name))


def bundles_by_step(definition: Fields) -> dict[str, str]:
    """Return the bundle ids of a job, schedule or task by the name of their step; '' is for all other tasks."""
    work = definition.get("task") or definition.get("workflow")
    work = work if isinstance(work, Mapping) else {}
    found = {name: task.get("files") for name, task in work.get("tasks", {}).items()}
    shared = work.get("files") or definition.get("files")
    return ({"": shared} if shared else {}) | {name: own for name, own in found.items() if own and own != shared}


def changed_files(old: Sequence[Fields], new: Sequence[Fields]) -> list[dict[str, str]]:
    """Return the `path` of each file that differs, and its `action`: create, change or delete."""
    before, after = ({file["path"]: (file["sha256"], file["executable"]) for file in files} for files in (old, new))
    return [
        {"path": path, "action": "create" if path not in before else "delete" if path not in after else "change"}
        for path in sorted(before | after)
        if before.get(path) != after.get(path)
    ]
