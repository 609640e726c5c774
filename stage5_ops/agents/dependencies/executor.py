"""DependenciesExecutor: runs a task in the environment that its header or its project asks for."""

import re
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path

from common.contracts import Cancellation, Executor, Output
from common.domain.result import Reason, Result, failure, stopped_result
from common.domain.task import Task
from common.executors.context import ExecutorContext
from common.executors.failures import machine_failure
from common.executors.task_files import VIRTUAL_ENV, with_python_path
from common.features.stage5.script_header import ScriptHeader, read_header
from dts_client.project import Project, package_name
from dts_client.project_checks import scheduler_from_index, unused_settings
from dts_client.project_exports import export_warnings
from stage5_ops.agents.dependencies.builder import Builder
from stage5_ops.agents.dependencies.environments import Environments
from stage5_ops.agents.dependencies.steps import BuildFailed, BuildSteps, HeldOutput

OTHER_PACKAGES = "other-packages"


class DependenciesExecutor:
    """Wraps an executor, which finds the environment in the `env` of a copy of the task. Thread-safe.

    `context_of` returns the context of a task's user, or None if `inner` will refuse that user.
    """

    def __init__(
        self,
        inner: Executor,
        context_of: Callable[[Task], ExecutorContext | None],
        uv: str,
        root: Path,
        *,
        python_is_set: bool,
    ) -> None:
        self._inner, self._context_of = inner, context_of
        self._uv, self._root, self._python_is_set = uv, root, python_is_set
        self._builders: dict[tuple[int | None, str], Builder] = {}
        self._lock = threading.Lock()

    def run(self, task: Task, cancelled: Cancellation, output: Output) -> Result:
        try:
            spec, context = task.spec, self._context_of(task)
        except OSError as error:
            return machine_failure(error)
        if context is None:
            return self._inner.run(task, cancelled, output)
        builder, steps, held = self._builder(task, context), BuildSteps(task, context, cancelled), HeldOutput()
        with ExitStack() as in_use:
            try:
                project = Project(Path(task.paths.files)) if spec.dependencies == "project" else None
                # Later tasks of a workflow read this output, so it must not depend on who builds the environment.
                messages = held if project or task.workflow else output
                wanted = project or read_header(str(spec.content))
                venv = in_use.enter_context(builder.environment(wanted, steps, messages, reuse=spec.reuse))
                unused = list(_other_packages(wanted, venv, context))
                time_left = steps.time_left()
            except ValueError as error:
                return failure(Reason.SPAWN_ERROR, f"dependencies: {error}")
            except (BuildFailed, OSError) as error:
                if held.data:
                    output.write(held.data)
                return error.result if isinstance(error, BuildFailed) else machine_failure(error)
            env = {**spec.env, VIRTUAL_ENV: str(venv), "PATH": f"{venv}/bin:{spec.env.get('PATH', builder.path)}"}
            paths = task.paths.reading(str(venv), *builder.pythons)
            given = replace(task, spec=spec.model_copy(update={"env": env, "timeout": time_left}), paths=paths)
            result = self._inner.run(_importing(given, project) if project else given, cancelled, output)
        for message in unused:
            result = result.warn(OTHER_PACKAGES, message)
        if result.reason is Reason.TIMEOUT:
            rest, whole = (stopped_result(Reason.TIMEOUT, None, seconds).error for seconds in (time_left, spec.timeout))
            return replace(result, error=result.error.replace(rest, whole))
        return result

    def _builder(self, task: Task, context: ExecutorContext) -> Builder:
        # A build runs the code of packages, which can change the cache for all later builds.
        suffix = ("-sandbox" if task.trust.trusted else "-untrusted") if context.sandbox else ""
        suffix = f"-guest-{task.guest}" if task.guest else suffix
        key = (context.user.uid if context.user else None, suffix)
        with self._lock:
            if key not in self._builders:
                environments = Environments(self._root, context.user, suffix)
                self._builders[key] = Builder(context, self._uv, environments, python_is_set=self._python_is_set)
            return self._builders[key]


def _other_packages(project: Project | ScriptHeader, venv: Path, context: ExecutorContext) -> Iterator[str]:
    if not isinstance(project, Project):
        yield from scheduler_from_index(project.dependencies)
        return
    # New bundles with unused settings are refused. Stored ones keep running.
    yield from unused_settings(project)
    yield from _replaced_index(project, context)
    found = (path.stem.rpartition("-") for path in venv.glob("lib/*/site-packages/*.dist-info"))
    indexes = " ".join(value for name, value in context.environ.items() if re.match("UV_.*INDEX", name))
    yield from export_warnings(project, {package_name(name): [version] for name, _, version in found}, indexes)


def _replaced_index(project: Project, context: ExecutorContext) -> Iterator[str]:
    """The agent's index replaces the one in requirements.txt. With hashes, another package would fail the task."""
    own = context.environ.get("UV_DEFAULT_INDEX") or context.environ.get("UV_INDEX_URL")
    text = "\n".join(project.requirements)
    named = re.search(r"(?m)^(?:-i|--index-url)[\s=]*\w+://(?:\S*@)?(\S+?)/?$", text)
    if own and named and named[1] not in f"{own} pypi.org/simple" and "--hash" not in text:
        yield "the agent's index replaced `--index-url` of requirements.txt. Remove it, or use `--extra-index-url`"


def _importing(task: Task, project: Project) -> Task:
    """Return the task with the folders of the project's code. The executors of Python search them by themselves."""
    task = replace(task, paths=replace(task.paths, imports=tuple(project.imports)))
    return with_python_path(task) if task.spec.type == "SHELL" else task
