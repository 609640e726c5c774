"""SecretsExecutor: gives a task its secrets, and masks them in all that the task reports."""

import logging
import traceback
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass, replace
from pathlib import Path

from common.contracts import Cancellation, Executor, Output
from common.domain.needed import MASKED_ANSWER
from common.domain.result import Reason, Result, failure
from common.domain.status import Status
from common.domain.task import Task
from common.executors.failures import machine_failure
from common.features.stage5.run_warnings import masked_answer
from stage5_ops.access.secrets.forms import printed_forms
from stage5_ops.agents.secrets.files import Owner, secret_files
from stage5_ops.agents.secrets.output import MaskedOutput
from stage5_ops.agents.secrets.results import ResultMasker

log = logging.getLogger("dts.secrets")


@dataclass(frozen=True, slots=True)
class SecretsExecutor:
    """Wraps the executor of one type, which finds the secrets in the `env` of a copy of the task. Thread-safe."""

    executor: Executor
    owner_of: Callable[[Task], Owner | None]
    """Returns the user who runs a task, if that is not the agent's."""
    work_dir: Path

    def run(self, task: Task, cancelled: Cancellation, output: Output) -> Result:
        spec, values = task.spec, task.secret_values
        if not (spec.secrets or spec.secret_files or spec.submits):
            return self.executor.run(task, cancelled, output)
        if missing := [name for name in spec.secret_names if name not in values]:
            return failure(Reason.SPAWN_ERROR, f"the agent did not get the secret {missing[0]} with the task")
        env = {variable: values[name] for variable, name in spec.secrets.items()}
        with ExitStack() as files:
            if contents := {variable: values[name] for variable, name in spec.secret_files.items()}:
                try:
                    env |= files.enter_context(secret_files(contents, self.owner_of(task), self.work_dir))
                except OSError as error:
                    return machine_failure(error)
                task = replace(task, paths=task.paths.reading(*(env[variable] for variable in contents)))
            given = replace(task, spec=spec.model_copy(update={"env": {**spec.env, **env}}))
            return self._run_masked(given, cancelled, output, printed_forms(values.values()))

    def _run_masked(self, task: Task, cancelled: Cancellation, output: Output, forms: set[str]) -> Result:
        outputs = _masked_outputs(task, output, forms)
        masker = ResultMasker(forms)
        try:
            result = _masked_result(self.executor.run(task, cancelled, outputs[0]), task, masker)
        # The runner would log it with its message, which may have a secret.
        except BaseException as error:  # noqa: BLE001
            trace = masker.error("".join(traceback.format_exception(error)))
            log.error("executor failed:\n%s", trace, extra={"task_id": task.task_id, "attempt": task.attempt})  # noqa: TRY400
            what = "".join(traceback.format_exception_only(error)).strip()
            return failure(Reason.EXECUTOR_ERROR, masker.error(f"executor {task.spec.type} raised {what}"))
        finally:
            for masked in outputs:
                masked.flush()
        if task.spec.http and result.status is Status.SUCCESS and any(masked.has_masked for masked in outputs):
            # An answer is data. This warning makes the steps fail that read it.
            return result.warn(MASKED_ANSWER, masked_answer())
        return result


def _masked_outputs(task: Task, output: Output, forms: set[str]) -> list[MaskedOutput]:
    """Return a chain of outputs. The task writes to the first, and the last writes to `output`."""
    chain = []
    # The application chooses the charset of an answer, and its header may name the wrong one.
    for encoding in ("utf-16-le", "utf-16-be") if task.spec.http else ():
        # A plain set has only the exact forms. The others are searched once, in UTF-8.
        output = MaskedOutput(output, set(forms), encoding)
        chain.append(output)
    chain.append(MaskedOutput(output, forms, task.spec.output_encoding))
    return chain[::-1]


def _masked_result(returned: object, task: Task, masker: ResultMasker) -> Result:
    if isinstance(returned, Result):
        return masker.result(returned)
    kind = type(returned).__name__
    return failure(Reason.EXECUTOR_ERROR, f"executor {task.spec.type} returned a {kind} instead of a result")
