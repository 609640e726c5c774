"""ValuesExecutor: gives a command $TASK_PARAMS and $TASK_RETURN, and reads the value that it returns."""

import os
import re
import tempfile
from collections.abc import Callable
from contextlib import ExitStack, closing
from dataclasses import dataclass, replace
from pathlib import Path

from common.contracts import Cancellation, Executor, Output
from common.domain.result import Reason, Result
from common.domain.status import Status
from common.domain.task import Task, TaskSpec
from common.domain.task_limits import CALL
from common.executors.directory import FREE_PREFIX, remove_directory
from common.executors.failures import machine_failure
from common.features.admission.variable_mistakes import return_warning
from common.features.stage5.jobs.parameter_names import variable_of
from common.text.phrases import in_sequence
from dts_client.param_texts import as_text
from stage5_ops.agents.secrets.files import Owner
from stage5_ops.agents.values.large_values import LargeValues, refusal_of_variables
from stage5_ops.agents.values.return_file import read_return
from stage5_ops.base.gaps import MASK, masked_gaps

RETURN, PARAMS = "TASK_RETURN", "TASK_PARAMS"
_FILE = "return"
_PARAMETER = re.compile("PARAM_[A-Z][A-Z0-9_]{0,62}")


@dataclass(frozen=True, slots=True)
class ValuesExecutor:
    """Wraps the executor of one type, which finds the variables in the `env` of a copy of the task. Thread-safe."""

    executor: Executor
    owner_of: Callable[[Task], Owner | None]
    work_dir: Path

    def run(self, task: Task, cancelled: Cancellation, output: Output) -> Result:
        result = self._run(task, cancelled, output)
        if getattr(result, "reason", None) is Reason.EXIT_CODE and (warning := return_warning(task.spec)):
            return replace(result, error=in_sequence([result.error, warning]))
        if getattr(result, "status", None) is Status.SUCCESS and (warning := return_warning(task.spec)):
            return result.with_note(f"warning: {warning}")
        return result

    def _run(self, task: Task, cancelled: Cancellation, output: Output) -> Result:
        spec = task.spec
        if spec.type == CALL or not (spec.returns or spec.kwargs or _small_values(spec)):
            return self.executor.run(task, cancelled, output)
        if refusal := refusal_of_variables(spec):
            return refusal
        owner = self.owner_of(task)
        with ExitStack() as cleanup:
            try:
                self.work_dir.mkdir(0o700, parents=True, exist_ok=True)
                directory = Path(tempfile.mkdtemp(prefix=f"{FREE_PREFIX}values.", dir=self.work_dir))
                cleanup.callback(remove_directory, directory)
                large_values = cleanup.enter_context(closing(LargeValues(spec)))
                given = _prepared(task, directory, owner, large_values)
            except OSError as error:
                return machine_failure(error)
            result = self.executor.run(given, cancelled, output)
            # An executor of another package may return anything.
            if getattr(result, "status", None) is not Status.SUCCESS:
                return result
            if unread := large_values.why_unread():
                return result.incomplete(unread)
            if not spec.returns:
                return result
            uid = owner[0] if owner else os.geteuid()
            try:
                value = read_return(directory / _FILE, spec.returns, uid, task.secret_values.values())
                may_be_masked = task.secret_values and spec.returns == "lines" and MASK in value
                gaps = masked_gaps(read_return(directory / _FILE, "lines", uid), value) if may_be_masked else ""
            except ValueError as error:
                why = f"${RETURN} {error}. The task is not retried, because that would repeat the command's work"
                return result.incomplete(why)
            return replace(result, returned_json=value, gaps_json=gaps)


def _small_values(spec: TaskSpec) -> dict[str, str]:
    """Return the parameters that have come only in variables, by their names in lower case."""
    if spec.http:
        return {}
    variables = set(filter(_PARAMETER.fullmatch, spec.env))
    variables -= {*map(variable_of, spec.kwargs), *spec.secrets, *spec.secret_files}
    return {variable.removeprefix("PARAM_").lower(): spec.env[variable] for variable in variables}


def _prepared(task: Task, directory: Path, owner: Owner | None, large_values: LargeValues) -> Task:
    """Fill the directory, give it to the task's user, and return the task with the variables that name it."""
    spec, params = task.spec, directory / "params"
    env = {**spec.env, RETURN: str(directory / _FILE)} if spec.returns else dict(spec.env)
    small_values = _small_values(spec)
    if spec.kwargs or small_values:
        params.mkdir()
        env[PARAMS] = str(params)
    # They are files too, so that a script still works when they grow.
    for name, text in small_values.items():
        (params / name).write_bytes(os.fsencode(text))
    for name, value in spec.kwargs.items():
        file = params / Path(name).name
        file.write_bytes(as_text(value).encode())
        if file.name != file.name.lower():
            file.with_name(file.name.lower()).symlink_to(file.name)
        large_values.watch(name, file)
        # Without the variable, a script would take a large value for an empty one.
        env.setdefault(f"PARAM_{name.upper()}", f"@{file}")
    if owner:
        # The directory comes last: until then, no process of that user can replace anything in it.
        for path in (*directory.rglob("*"), directory):
            os.lchown(path, *owner)
    # A call of a URL takes its {from: NAME} from `kwargs`.
    spec = spec.model_copy(update={"env": env, "kwargs": spec.kwargs if spec.http else {}})
    return replace(task, spec=spec, paths=task.paths.writing(str(directory)) if spec.sandbox else task.paths)
