"""WorkerStarter: starts a worker for a task, and decides which tasks can share one."""

import errno
import os
import secrets
from collections.abc import Callable, Hashable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from hashlib import blake2b
from pathlib import Path

from common.domain.output import as_bytes
from common.domain.result import Result
from common.domain.task import Task, TaskSpec
from common.executors.commands import NEEDS_VARIABLE, CommandRunner, inherited_environment
from common.executors.containment.process_group import LimitNotEnforceable
from common.executors.context import ExecutorContext
from common.executors.failures import limit_failure, machine_failure, spawn_failure
from common.executors.outcomes import largest_value
from common.executors.reuse.places import WorkerPlaces, secret_files
from common.executors.reuse.sandbox_places import ARTIFACTS, SandboxPlaces
from common.executors.reuse.worker import Worker
from common.executors.spawn import Command, PreparedSandbox, Start, spawn
from common.executors.task_files import environment_python, import_roots
from common.executors.warm.interpreter import InterpreterSpec, program_for, with_program
from common.executors.warm.protocol import ROOM
from common.executors.warm.requests import needs_new_python
from common.features.stage5.jobs.job_run import RUN_VARIABLES

_ADDED_TO_ENV = (ARTIFACTS, "TASK_SCHEDULED_AT", "TASK_SHARD", "TASK_API_TOKEN")
"""The variables that dts itself adds to `env`, with another value for each attempt, run or shard."""
WORKER = "TASK_WORKER"
"""The variable that identifies a worker and its descendants."""
_OF_A_CALL = (
    "TASK_ID",
    "TASK_ATTEMPT",
    "TASK_NAME",
    "TRACEPARENT",
    "TRACESTATE",
    NEEDS_VARIABLE,
    *_ADDED_TO_ENV,
    *RUN_VARIABLES,
)


@dataclass(slots=True, eq=False)
class StartedWorker:
    """A worker with all that belongs to it."""

    process: Worker
    places: WorkerPlaces
    sandbox: PreparedSandbox | None = None
    is_current: Callable[[], bool] = lambda: True
    """Returns whether its sandbox still shows the files that the machine has."""
    calls: int = 0
    task: Task | None = None
    """The attempt that has its file for progress."""

    def is_alone(self) -> bool:
        """Return whether its calls have left no process."""
        return self.process.process_group.has_only_main_process(self.sandbox.own_processes if self.sandbox else 0)


def sharing_key(spec: TaskSpec) -> Hashable:
    """Return a value that is equal for the tasks that may share a worker. Raises OSError."""
    env: Mapping[str, str | bytes] = spec.env
    if spec.secret_files:
        # Each attempt has its own files.
        env = {**env, **{name: blake2b(Path(path).read_bytes()).digest() for name, path in secret_files(spec).items()}}
    secret = spec.secrets.keys() | spec.secret_files.keys()
    shared = [pair for pair in env.items() if pair[0] not in _ADDED_TO_ENV or pair[0] in secret]
    return (
        spec.files,
        spec.dependencies,
        spec.returns,
        spec.submits,
        spec.cwd,
        spec.user,
        spec.memory,
        spec.processes,
        *shared,
        *spec.secrets.items(),
        *spec.secret_files.items(),
    )


def call_variables(task: Task, needs: str | None) -> dict[bytes, bytes | None]:
    """Return the variables that differ between the calls of a worker; None for those that this call lacks."""
    env = task.spec.env
    parent, state = env.get("TRACEPARENT", task.traceparent or None), env.get("TRACESTATE", task.tracestate or None)
    values = (
        task.task_id,
        str(task.attempt),
        task.spec.name,
        parent,
        state,
        needs or env.get(NEEDS_VARIABLE),
        *map(env.get, _ADDED_TO_ENV),
        *(env.get(name, task.run_variables.get(name)) for name in RUN_VARIABLES),
    )
    return {name: None if value is None else as_bytes(value) for name, value in zip(_NAMES, values, strict=True)}


_NAMES = tuple(name.encode() for name in _OF_A_CALL)


class WorkerStarter:
    """Starts new Pythons like the warm interpreter of `recipe`, each in its own process group. Thread-safe."""

    def __init__(self, context: ExecutorContext, recipe: InterpreterSpec, commands: CommandRunner) -> None:
        self._context, self._recipe, self._commands = context, recipe, commands
        path = recipe.env.get("PYTHONPATH", "")
        self._path = [os.path.abspath(entry) for entry in path.split(":") if entry]  # noqa: PTH100
        self._python = os.path.abspath(recipe.python) if "/" in recipe.python else recipe.python  # noqa: PTH100
        self._inherited = inherited_environment(context)
        self._lasting_thread = ThreadPoolExecutor(1, "start-workers")
        """A sandbox ends with the thread that has started it, and that of a call may end before the worker."""

    def start(self, task: Task) -> StartedWorker | Result:
        """Return a worker for this task, or the task's failure."""
        if refused := self._commands.check_cwd(task):
            return refused
        try:
            program = program_for(self._context.user)
            places = self._new_places(task)
        except OSError as error:
            return machine_failure(error)
        started = self._start(task, program, places)
        if isinstance(started, Result):
            places.remove()
        return started

    def _new_places(self, task: Task) -> WorkerPlaces:
        if self._context.sandbox:
            return SandboxPlaces(self._context.work_dir, self._context.user)
        return WorkerPlaces(self._context.work_dir, self._context.user, links=bool(task.spec.secret_files))

    def _start(self, task: Task, program: str, places: WorkerPlaces) -> StartedWorker | Result:
        try:
            places.borrow_files(task.paths.files)
        except OSError as error:
            return machine_failure(error)
        task = places.for_start(task)
        argv = [environment_python(task.spec) or self._python, "-u", "-X", "utf8", program, "worker"]
        command = self._commands.build_command(task, argv, places.private, places.progress)
        mark = {"DTS_BOOT": task.boot, WORKER: secrets.token_hex(8)}
        env = {name: value for name, value in {**command.env, **mark}.items() if name not in _OF_A_CALL}
        settings = self._settings(task, command.cwd, env, places)
        command = replace(command, env={**self._first_environment(task, env), **mark}, mark=mark)
        if not (sandbox := command.sandbox):
            process = self._spawn(command, settings, spawn)
            return process if isinstance(process, Result) else StartedWorker(process, places)
        paths = with_program(command.paths, program, [self._directory(task), *self._search_path(task)])
        is_current = sandbox.watch(paths)
        if isinstance(prepared := sandbox.prepare(replace(command, paths=paths)), Result):
            return prepared
        try:
            process = self._lasting_thread.submit(self._spawn, prepared.command, settings, prepared.start).result()
        except RuntimeError as error:
            process = machine_failure(OSError(errno.EAGAIN, str(error)))
        if isinstance(process, Result):
            prepared.close()
            return process
        return StartedWorker(process, places, prepared, is_current)

    def _spawn(self, command: Command, settings: dict[str, object], start: Start) -> Worker | Result:
        try:
            process_group = self._context.enclosures.create_group(command.mark, command.limits)
        except LimitNotEnforceable as error:
            return limit_failure(error)
        except OSError as error:
            return machine_failure(error)
        try:
            return Worker(command, process_group, settings, start)
        except (OSError, ValueError) as error:
            process_group.release()
            return spawn_failure(command, error)

    def _directory(self, task: Task) -> str:
        """Return the agent's directory, if the task's modules come from there."""
        return "" if task.paths.files else self._recipe.directory

    def _search_path(self, task: Task) -> list[str]:
        """Return the agent's PYTHONPATH, if it applies to the task."""
        return [] if task.spec.dependencies else self._path

    def _first_environment(self, task: Task, env: Mapping[str, str]) -> dict[str, str]:
        """Return the variables with which Python starts. /proc shows them, so the task's are left out if possible."""
        first = env if needs_new_python(task.spec.env) else {**self._inherited, "HOME": env["HOME"]}
        path = ":".join(filter(None, [task.spec.env.get("PYTHONPATH"), *self._search_path(task)]))
        return {**first, "PYTHONPATH": path, ROOM: self._recipe.env[ROOM]}

    def _settings(self, task: Task, cwd: str, env: Mapping[str, str], places: WorkerPlaces) -> dict[str, object]:
        limits = self._context.reuse
        return {
            "env": {b"PYTHONPATH": None, **{as_bytes(name): as_bytes(value) for name, value in env.items()}},
            "own": {as_bytes(name): as_bytes(env[name]) for name in task.spec.env if name in env},
            "cwd": cwd,
            "private": places.private,
            "directory": self._directory(task),
            "temporary": list(self._context.sandbox.temporary) if self._context.sandbox else [],
            "roots": import_roots(task),
            "preload": [] if task.paths.files else list(self._context.preload),
            "most": largest_value(task.spec),
            "grace": self._context.grace,
            # Sizes from the settings are of a subclass of int, which `marshal` refuses.
            "growth": int(limits.growth),
            "memory": min((int(size) for size in (task.spec.memory, limits.task_memory) if size), default=None),
        }
