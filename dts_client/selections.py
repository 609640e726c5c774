"""Replaces the paths in the `files` of a definition by bundle ids."""

import os
from collections.abc import Callable, Mapping
from copy import copy
from typing import TYPE_CHECKING, Any

from dts_client.attempt import inherited_bundle
from dts_client.errors import InvalidTask
from dts_client.interception import hooks

if TYPE_CHECKING:
    from dts_client.bundle_files import Selected
    from dts_client.http import Http


def uploader(http: "Http", skipped: "list[Selected] | None" = None) -> Callable[[Any, bool], str]:
    """Return a `bundle_id` for `with_bundle_ids`. It uploads each distinct selection once, so use it for one call.

    For `skipped`, see Bundles.
    """
    ids: dict[tuple[str, bool], str] = {}

    def upload(selection: Any, project: bool) -> str:
        if http.is_attempt:
            return inherited_bundle(selection)
        from dts_client.bundles import Bundles

        if hooks.answer and os.environ.get("DTS_BOOT") == "test":
            # A task in the test mode passes on all its files, so this selection need not be a whole project.
            project = False
        if (key := (repr(selection), project)) not in ids:
            ids[key] = Bundles(http, skipped).upload(selection, project=project)
            if hooks.answer:
                hooks.selections[ids[key]] = selection
        return ids[key]

    return upload


def with_bundle_ids(definition: Any, bundle_id: Callable[[Any, bool], str], where: str = "") -> Any:
    """Return a task, workflow, schedule or job in which `bundle_id(selection, project)` replaces each selection.

    `project` says whether a task with `dependencies: project` gets these files.
    Ids and all other fields stay as they are, and without a selection the same object is returned. Raises InvalidTask,
    with the name of the field, if the files can't be packed.
    """
    if not isinstance(definition, Mapping):
        return definition
    parts = {
        name: with_bundle_ids(definition[name], bundle_id, f"{where}{name}.")
        for name in ("task", "workflow")
        if name in definition
    }
    if isinstance(tasks := definition.get("tasks"), Mapping):
        steps = {name: with_bundle_ids(task, bundle_id, f"{where}tasks.{name}.") for name, task in tasks.items()}
        parts["tasks"] = _updated(tasks, steps)
    files = definition.get("files")
    if files not in (None, "") and not (isinstance(files, str) and files.startswith("sha256:")):
        from dts_client.bundle_format import InvalidBundle

        try:
            parts["files"] = bundle_id(files, _is_project(definition))
        except InvalidBundle as error:
            raise InvalidTask(f"{where}files: {error}") from None
    return _updated(definition, parts)


def _is_project(definition: Mapping[str, Any]) -> bool:
    tasks = definition.get("tasks")
    parts = [
        definition.get("task"),
        definition.get("workflow"),
        *(tasks.values() if isinstance(tasks, Mapping) else ()),
    ]
    inheriting = (part for part in parts if isinstance(part, Mapping) and not part.get("files"))
    return definition.get("dependencies") == "project" or any(map(_is_project, inheriting))


def _updated(old: Mapping[str, Any], parts: Mapping[str, Any]) -> Mapping[str, Any]:
    if all(old[name] is part for name, part in parts.items()):
        return old
    # A mapping from a YAML file keeps its line numbers.
    new = copy(old) if isinstance(old, dict) else dict(old)
    new.update(parts)
    return new
