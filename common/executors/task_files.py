"""Where Python finds the code of a task for which stage 5 has prepared `files` or `dependencies`."""

import sys
from dataclasses import replace
from pathlib import Path

from common.domain.result import Reason, failure
from common.domain.task import Task, TaskSpec

VIRTUAL_ENV = "VIRTUAL_ENV"
"""The variable in which stage 5 passes the environment that it has built for a task with `dependencies`."""
NO_ENVIRONMENT = failure(Reason.SPAWN_ERROR, "dependencies: needs an agent of stage 5 that has uv")
_MAYBE_LOADED = sys.stdlib_module_names | {"sitecustomize", "usercustomize"}


def environment_python(spec: TaskSpec) -> str:
    """Return the Python of the environment that was built for a task, or ''."""
    return f"{spec.env[VIRTUAL_ENV]}/bin/python" if spec.dependencies and VIRTUAL_ENV in spec.env else ""


def import_roots(task: Task) -> list[str]:
    """Return the directories among a task's files that are searched first for modules."""
    if not (files := task.paths.files):
        return []
    return [str(Path(files, folder)) for folder in task.paths.imports] or [files]


def with_python_path(task: Task) -> Task:
    """Return the task with its import roots at the beginning of its PYTHONPATH."""
    if not (roots := import_roots(task)):
        return task
    path = ":".join(filter(None, [*roots, task.spec.env.get("PYTHONPATH")]))
    return replace(task, spec=task.spec.model_copy(update={"env": {**task.spec.env, "PYTHONPATH": path}}))


def hides_loaded_module(task: Task) -> bool:
    """Return whether one of a task's files, like signal.py, is named as a module that a warm interpreter may have."""
    files = task.paths.files
    try:
        return bool(files) and any(path.name.removesuffix(".py") in _MAYBE_LOADED for path in Path(files).iterdir())
    except OSError:
        return True
