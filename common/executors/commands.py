"""Runs a task's command in its own directory and environment. Used by all executors that start a process.

`task.paths.files` is the directory with the attempt's copy of its `files`, or ''.
"""

import contextlib
import os
import pwd
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from types import MappingProxyType

from common.contracts import Cancellation, Output
from common.domain.result import Reason, Result, failure
from common.domain.task import Task
from common.executors.containment.process_group import NO_LIMITS, TaskLimits
from common.executors.context import ExecutorContext
from common.executors.directory import AttemptDirectories, remove_directory
from common.executors.directory_pool import Directory, DirectoryPool
from common.executors.failures import machine_failure
from common.executors.incomplete_inputs import IncompleteInput, check_inputs, watch_folders
from common.executors.needs import NeedsWriter
from common.executors.observed import check_killed_programs
from common.executors.process import run_process
from common.executors.progress.files import PROGRESS_FILE_NAME
from common.executors.spawn import Command, Start
from dts_client.checkpoints import VARIABLE as PROGRESS_VARIABLE

_MAX_FILE_NAME_BYTES = 255
"""The longest file name, in bytes."""
NEEDS_VARIABLE = "TASK_NEEDS"
"""The variable with the directory that has the results of the tasks in `needs`."""
FILES_VARIABLE = "TASK_FILES"
"""The variable with the directory that has the attempt's copy of its `files`."""
NO_FILES: Mapping[str, str | bytes] = MappingProxyType({})
INHERITED_VARIABLES = ("PATH", "HOME", "LANG", "LANGUAGE", "TZ")
"""Variables that tasks always inherit, together with LC_*. Others must be listed in `passthrough`."""
DEFAULT_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


def inherited_environment(context: ExecutorContext) -> dict[str, str]:
    """Return the variables that all tasks inherit from the agent."""
    names = {*INHERITED_VARIABLES, *context.passthrough}
    if context.sandbox:
        # Without it, `attempt_environment` makes the task's own directory its HOME.
        names.discard("HOME")
    inherited = {name: value for name, value in context.environ.items() if name in names or name.startswith("LC_")}
    user = _user_name()
    # The same as in cron, and unbuffered output for Python programs.
    defaults = {"PATH": DEFAULT_PATH, "SHELL": "/bin/sh", "USER": user, "LOGNAME": user, "PYTHONUNBUFFERED": "1"}
    return defaults | inherited


def marker_variables(task: Task) -> dict[str, str]:
    """Return the environment variables that identify the processes of an attempt. Tasks can't override them."""
    return {"TASK_ID": task.task_id, "TASK_ATTEMPT": str(task.attempt), "DTS_BOOT": task.boot}


def attempt_environment(task: Task, base: Mapping[str, str], directory: str, progress_file: str = "") -> dict[str, str]:
    """Return the environment variables for a task's process: `base`, the task's own `env`, and those of dts."""
    environment = {
        **base,
        "HOME": base.get("HOME", directory),
        # Temporary files are deleted with the task's directory.
        "TMPDIR": directory,
        # The working directory. Without $PWD, shells would show it with its symbolic links resolved.
        "PWD": task.spec.cwd or task.paths.files or directory,
    }
    if task.traceparent:
        environment["TRACEPARENT"] = task.traceparent
    if task.tracestate:
        environment["TRACESTATE"] = task.tracestate
    if progress_file:
        environment[PROGRESS_VARIABLE] = progress_file
    # A task of a job or workflow gets variables like TASK_RUN.
    environment.update(task.run_variables)
    environment.update(task.spec.env)
    if task.paths.files:  # the directory with the files that were submitted with the task
        environment[FILES_VARIABLE] = task.paths.files
    # The agent finds the task's processes by variables like TASK_ID. They come after `env`, so it can't change them.
    environment.update(marker_variables(task))
    environment["TASK_NAME"] = task.spec.name
    environment["DTS_AGENT"] = task.agent
    return environment


def _make_executable(directory: str | Path, scripts: Iterable[str]) -> None:
    """Make scripts executable, so that they can start themselves, as in `exec flock -n "$0" "$0"`.

    Errors are ignored, because an interpreter can run a script without that permission.
    """
    for name in scripts:
        with contextlib.suppress(OSError):
            Path(directory, name).chmod(0o700)


def _user_name() -> str:
    """Return the name of this process' user, or its number if it has no name."""
    try:
        return pwd.getpwuid(os.geteuid()).pw_name
    except KeyError:
        return str(os.geteuid())


def _with_needs_directory(command: Command, path: str) -> Command:
    """Return the command with $TASK_NEEDS set to `path`, and with access to that path in a sandbox."""
    environment = {**command.env, NEEDS_VARIABLE: path}
    return replace(command, env=environment, paths=command.paths.writing(path))


def _all_processes_have_ended(result: Result | None) -> bool:
    """Return whether the attempt's directories are safe to reuse: no process is left that could write there."""
    if result is None or result.proof is None:
        return False
    return result.proof.certain


class CommandRunner:
    """Runs a task's command in a private directory with a clean environment. Thread-safe."""

    def __init__(self, context: ExecutorContext) -> None:
        self._context = context
        self._directories = AttemptDirectories(context.work_dir)
        self._progress_directories = DirectoryPool(context.work_dir, PROGRESS_FILE_NAME)
        self._owner: tuple[int, int] | None = None
        if context.user:
            self._owner = (context.user.uid, context.user.gid)
        self._inherited_environment = inherited_environment(context)
        self.short_path = self._directories.short_path
        """Shortens a path through a link, because the path of a Unix socket in TMPDIR can have only 107 bytes."""

    def run(
        self,
        task: Task,
        argv: Sequence[str],
        cancelled: Cancellation,
        output: Output,
        files: Mapping[str, str | bytes] = NO_FILES,
        *,
        start: Start | None = None,
        adapt: Callable[[Command], Command] | None = None,
        explain: Callable[[Result], Result] | None = None,
    ) -> Result:
        """Run `argv` for this attempt in a temporary directory, wait for its end, and clean up.

        `files` (name to content) are scripts to put into that directory. `start` replaces the function that starts the
        process. `adapt` returns the command to run instead of the prepared one. `explain` adds what the process has
        reported to its result.
        """
        if cwd_failure := self.check_cwd(task):
            return cwd_failure
        dependency_results_dir = None
        progress_dir = None
        try:
            dependency_results_dir, incomplete_inputs = self.write_needs(task, cancelled)
            progress_dir = self._progress_directories.acquire(self._owner)
            progress_file = f"{progress_dir.path}/{PROGRESS_FILE_NAME}"
            self._context.progress.open(task, progress_file, self._context.user)
            directory = self._directories.create(task, files)
        except OSError as error:
            self._close_progress_file(task, progress_dir, reusable=False)
            if dependency_results_dir:
                remove_directory(dependency_results_dir)
            return machine_failure(error)
        result = None
        try:
            _make_executable(directory, files)
            command = self.build_command(task, argv, directory, progress_file)
            if dependency_results_dir:
                command = _with_needs_directory(command, self.short_path(dependency_results_dir))
            if adapt:
                command = adapt(command)
            chown_failure = self.chown_to_task_user(directory, dependency_results_dir, task.paths.files)
            watch_folders(incomplete_inputs)
            process_groups = self._context.enclosures
            result = chown_failure or run_process(command, cancelled, output, process_groups, start)
            explained = explain(result) if explain else result
            return check_inputs(check_killed_programs(explained, task.spec), incomplete_inputs)
        finally:
            # A sandboxed task may have given another sandbox access to its directory, so that is never reused.
            reusable = _all_processes_have_ended(result) and not self._context.sandbox
            self._close_progress_file(task, progress_dir, reusable=reusable)
            if reusable:
                self._directories.release(directory, files)
            else:
                remove_directory(directory)
            if dependency_results_dir:
                remove_directory(dependency_results_dir)

    def _close_progress_file(self, task: Task, directory: Directory | None, *, reusable: bool) -> None:
        """Stop watching the attempt's progress file, and reuse or delete the `directory` that was made for it."""
        if directory is None:
            return
        # The directory starts empty. A task that reports progress changes it by creating the progress file.
        directory_was_used = not directory.is_unchanged()
        self._context.progress.close(task, used=directory_was_used)
        if reusable and not directory_was_used:
            self._progress_directories.release(directory)
        else:
            directory.remove()

    def run_script(
        self,
        task: Task,
        interpreter: Sequence[str],
        script: bytes,
        cancelled: Cancellation,
        output: Output,
        *,
        name: str = "",
        start: Start | None = None,
    ) -> Result:
        """Run a script with its interpreter and the task's arguments.

        With a `name`, the script is a file of that name in the task's directory. Without one, it has the task's name
        and is elsewhere, because scripts may expect an empty directory. The interpreter gets the file as an argument,
        so scripts also run on file systems that are mounted noexec.
        """
        program = interpreter[0]
        if program.startswith("/") and not Path(program).exists():
            return failure(
                Reason.SPAWN_ERROR,
                f"the first line of the script names {program!r}, which does not exist on this agent",
            )
        starts_in_private_directory = not (task.spec.cwd or task.paths.files)
        if name and starts_in_private_directory:
            argv = [*interpreter, name, *task.spec.args]
            return self.run(task, argv, cancelled, output, {name: script}, start=start)
        try:
            file = self._directories.make_separate_file(name or script_file_name(task.spec.name), script)
        except OSError as error:
            return machine_failure(error)
        try:
            _make_executable(file.parent, [file.name])
            if chown_failure := self.chown_to_task_user(file.parent):
                return chown_failure
            argv = [*interpreter, self.short_path(file), *task.spec.args]
            if self._context.sandbox:
                # The script is outside the task's directory, so the sandbox must be given access to it.
                script_directory = str(Path(self.short_path(file)).parent)
                task = replace(task, paths=task.paths.writing(script_directory))
            return self.run(task, argv, cancelled, output, start=start)
        finally:
            remove_directory(file.parent)

    def check_cwd(self, task: Task) -> Result | None:
        """Return a failure if the task names a directory that it can't run in."""
        cwd = task.spec.cwd
        if not cwd:
            return None
        user = self._context.user
        if user:
            can_enter = user.can_enter(cwd)
            hint = "does it exist there, and may the task's user enter it?"
        else:
            can_enter = Path(cwd).is_dir() and os.access(cwd, os.X_OK)
            hint = "does it exist there?"
        if can_enter:
            return None
        return failure(Reason.SPAWN_ERROR, f"cwd: this agent can't use {cwd!r} as a directory; {hint}")

    def write_needs(self, task: Task, cancelled: Cancellation) -> tuple[Path | None, list[IncompleteInput]]:
        """Write the results and files of the tasks that this task depends on into a new directory, for $TASK_NEEDS.

        Returns that directory, or None if the task has no dependencies, and its entries that can't be read.
        Raises OSError.
        """
        # `spec.needs` names the dependencies, and `task.needed` has their results.
        has_dependencies = task.needed or task.spec.needs
        if not has_dependencies:
            return None, []
        needs_dir = self._directories.make_needs()
        try:
            writer = NeedsWriter(needs_dir, cancelled, task.spec.timeout)
            # Small results may have arrived together with the task. Otherwise they are fetched now.
            results_sent_with_task = task.granted_needs
            if results_sent_with_task:
                incomplete_results = writer.write_granted(results_sent_with_task)
            else:
                fetch_results = self._context.needed
                incomplete_results = writer.write(lambda: fetch_results(task))
            incomplete_files = self._context.needed_files(task, needs_dir, cancelled)
            return needs_dir, [*incomplete_results, *incomplete_files]
        except OSError:
            remove_directory(needs_dir)
            raise

    def chown_to_task_user(self, *directories: str | Path | None) -> Result | None:
        """Make the task's user, if it has one, the owner of prepared directories. Returns a failure on an error."""
        user = self._context.user
        if not user:
            return None
        try:
            for directory in directories:
                # An executor may run several commands. Skip a directory that the user owns already, because root must
                # not traverse a tree that the user can change.
                if directory and os.lstat(directory).st_uid != user.uid:
                    user.give(directory)
        except OSError as error:
            return machine_failure(error)
        return None

    def build_command(self, task: Task, argv: Sequence[str], directory: str, progress_file: str = "") -> Command:
        """Return the Command that runs `argv` for this attempt. `directory` is the attempt's private directory."""
        # Use a short link to the directory, because the path of a Unix socket in it has a length limit.
        directory = self.short_path(directory)
        paths = task.paths
        if self._context.sandbox:
            # Let the sandboxed task write to its directory and to its progress file.
            writable = [directory]
            if progress_file:
                writable.append(str(Path(progress_file).parent))
            paths = paths.writing(*writable)
        limits = NO_LIMITS
        if task.spec.memory or task.spec.processes:
            limits = TaskLimits(task.spec.memory, task.spec.processes)
        return Command(
            argv=argv,
            cwd=task.spec.cwd or task.paths.files or directory,
            env=attempt_environment(task, self._inherited_environment, directory, progress_file),
            mark=marker_variables(task),  # environment variables that identify the task's processes
            timeout=task.spec.timeout,
            grace=self._context.grace,  # seconds between SIGTERM and SIGKILL
            linger=self._context.linger,  # seconds that background processes may outlive the main process
            limits=limits,
            user=self._context.user,
            has_custom_cwd=bool(task.spec.cwd),  # whether the task chose its working directory
            sandbox=self._context.sandbox,
            paths=paths,
        )


def script_file_name(name: str) -> str:
    """Return the task's name if it is a valid file name: scripts see it in `$0`, and some programs need the suffix."""
    if not _is_valid_file_name(name):
        return "script"
    # Java refuses a first line (#!) in files that are called .java.
    return name.removesuffix(".java") or "script"


def _is_valid_file_name(name: str) -> bool:
    try:
        size = len(os.fsencode(name))
    except UnicodeError:
        return False
    has_only_dots = not name.strip(".")
    return size <= _MAX_FILE_NAME_BYTES and "/" not in name and not has_only_dots
