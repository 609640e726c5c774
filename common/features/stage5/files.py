"""The field `files`, and which files a task inherits.

People write paths there. The client uploads those files as a bundle, and sends the bundle's id in their place. The id
is a hash of the files, so whatever covers a definition (a digest, a revision, an approval) also covers its code.
"""

import re
from collections.abc import Mapping
from typing import Annotated, Protocol

from pydantic import BeforeValidator, Field

from common.text.phrases import phrase

_ID_OR_EMPTY = r"^(?:sha256:[0-9a-f]{64})?$"
FILES_OF_TASKS = "the id of a bundle, for its tasks that have no `files` and name no job (stage 5)"
"""The description of `files` in a workflow, schedule or job."""


def _bundle_id(value: object) -> str:
    if isinstance(value, str) and re.fullmatch(_ID_OR_EMPTY, value):
        return value
    english = (
        "must be the id of an uploaded bundle (sha256:...). Paths work only in `dts apply`, the other commands and "
        "the Python client, which upload the files"
    )
    raise ValueError(phrase("field.files", english))


BundleId = Annotated[str, BeforeValidator(_bundle_id), Field(json_schema_extra={"pattern": _ID_OR_EMPTY})]
"""Empty for no files."""


class _Task(Protocol):
    @property
    def files(self) -> str: ...

    @property
    def dependencies(self) -> str | None: ...


def nearest_files(task: _Task, *around: object) -> str:
    """Return the bundle of a task: its own, or that of the first of its workflow, schedule or job that has one.

    A step that names a job inherits nothing. Otherwise the author of a workflow could add code to a protected job.
    """
    if getattr(task, "job", None):
        return ""
    return next(iter(bundles_of(task, *around)), "")


def bundles_of(*parts: object) -> list[str]:
    """Return the distinct `files` of these tasks, workflows, schedules and jobs, in their order."""
    return list(dict.fromkeys(files for part in parts if (files := getattr(part, "files", ""))))


def check_projects(tasks: Mapping[str, _Task], *around: object) -> None:
    """Raise ValueError if a task has `dependencies: project`, but no files. The keys are paths in a document."""
    for path, task in tasks.items():
        if task.dependencies == "project" and not nearest_files(task, *around):
            english = "{}: `project` needs `files` with a uv.lock, pyproject.toml or requirements.txt"
            raise ValueError(phrase("field.project-files", english, f"{path}.dependencies".lstrip(".")))
