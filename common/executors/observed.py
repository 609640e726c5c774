"""Adds warnings to a success, from what the agent has observed."""

from common.domain.result import Result
from common.domain.status import Status
from common.domain.task import TaskSpec
from common.text.attempt_warnings import BACKGROUND_KILLED, attempt_warning
from common.text.syntax.arguments import ARGS_DROPPED, dropped_arguments_warning, drops_arguments
from common.text.syntax.ignores import Kind, ignored
from common.text.syntax.shell import shell_and_script


def with_killed_programs(result: Result, spec: TaskSpec) -> Result:
    """Return the result with a warning if background processes were killed, unless the task opts out of that."""
    # A script can turn a kind of warning off with a `dts:` comment. `ignored` returns those kinds.
    if not result.killed_programs or Kind.BACKGROUND in ignored(spec.content):
        return result
    # A script may start a timer like `(sleep 60; ...) &` and later `kill` it. The leftover `sleep` is harmless.
    if result.killed_programs == ("sleep",) and "kill " in str(spec.content):
        return result
    return _warn_if_successful(result, spec, BACKGROUND_KILLED, ", ".join(result.killed_programs))


def with_dropped_arguments(result: Result, spec: TaskSpec) -> Result:
    """Return a successful result with a warning if the task has `args` that its shell command never reads."""
    if spec.args and result.status is Status.SUCCESS and drops_arguments(spec.content):
        return result.warn(ARGS_DROPPED, dropped_arguments_warning())
    return result


def _warn_if_successful(result: Result, spec: TaskSpec, kind: str, detail: str) -> Result:
    if result.status is not Status.SUCCESS:
        return result
    shell, _ = shell_and_script(spec.content)
    in_script = spec.type in ("SHELL", "PYTHON") and (isinstance(spec.content, str) or bool(shell))
    return result.warn(kind, attempt_warning(kind, detail, in_script=in_script))
