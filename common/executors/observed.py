"""Judges a success by what the agent has observed."""

from collections.abc import Sequence

from common.domain.result import Result
from common.domain.status import Status
from common.domain.task import TaskSpec
from common.domain.task_limits import CALL
from common.text.syntax.arguments import ARGS_DROPPED, dropped_arguments_warning, drops_arguments
from common.text.syntax.ignores import Kind, ignored, with_ignore_advice, with_script_advice
from common.text.syntax.shell import shell_and_script

_LONGEST_NAMES = 300


def check_killed_programs(result: Result, spec: TaskSpec) -> Result:
    """Return a success as a failure if background processes were killed, unless the task opts out of that."""
    if not result.killed_programs:
        return result
    # The container of `podman run -d` keeps running without its monitor.
    programs = [name for name in result.killed_programs if name != "conmon"]
    if result.status is not Status.SUCCESS or not programs or Kind.BACKGROUND in ignored(spec.content):
        return result
    # A script may start a timer like `(sleep 60; ...) &` and later `kill` it. The leftover `sleep` is harmless.
    if result.killed_programs == ("sleep",) and "kill " in str(spec.content):
        return result
    return result.incomplete(_killed_programs_error(programs, spec))


def with_dropped_arguments(result: Result, spec: TaskSpec) -> Result:
    """Return a successful result with a warning if the task has `args` that its shell command never reads."""
    if spec.args and result.status is Status.SUCCESS and drops_arguments(spec.content):
        return result.warn(ARGS_DROPPED, dropped_arguments_warning())
    return result


def _killed_programs_error(programs: Sequence[str], spec: TaskSpec) -> str:
    names = ", ".join(programs)
    if len(names) > _LONGEST_NAMES:
        # What is left of a secret before three dots is masked too.
        names = f"{names[:_LONGEST_NAMES]}..."
    error = (
        f"these programs were still running when the task ended, and were killed: {names}. "
        "Wait for each one (in a shell: `wait PID`), or start a service with `systemd-run`"
    )
    if spec.type == CALL:
        return error
    shell, _ = shell_and_script(spec.content)
    is_script = spec.type in ("SHELL", "PYTHON") and (isinstance(spec.content, str) or bool(shell))
    advise = with_ignore_advice if is_script else with_script_advice
    return str(advise(error, Kind.BACKGROUND))
