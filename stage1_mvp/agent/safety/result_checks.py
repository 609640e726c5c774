"""Corrects what an executor returns, because executors of other packages may return anything."""

from dataclasses import replace
from reprlib import Repr
from typing import Any

from common.contracts import Cancellation
from common.domain.result import NOT_STARTED, Reason, Result, TerminationProof, failure, stopped_result, success
from common.domain.retry_time import RetryTime
from common.domain.status import Status
from common.domain.task import Task
from common.executors.lost_options import with_lost_options

MAX_ERROR_CHARACTERS = 4096
"""The longest error to store, in characters."""

_SUCCESS_WITH_NO_OTHER_FIELDS = success()
SHORT_REPR = Repr()
"""A repr of limited length that never raises."""
SHORT_REPR.maxother = MAX_ERROR_CHARACTERS


def sanitize_result(returned: Result, task: Task, cancelled: Cancellation) -> Result:
    """Turn whatever an executor has returned into a valid Result, with the right reason if it was cancelled."""
    if type(returned) is not Result:
        # A custom executor may return any object. Only its status, reason, exit code and error are used.
        return _corrected_basic_result(returned, task, cancelled)
    if returned.decorator_options:
        # The task ran a Python function whose decorator sets options, such as a timeout.
        # Warn if the task was submitted without those options, because they then had no effect.
        returned = with_lost_options(returned, task.spec)
    if _is_plain_success(returned):
        return returned
    # Correct the status, reason, exit code and error first. Then add the other fields that are valid.
    basic_result = _corrected_basic_result(returned, task, cancelled)
    return _copy_optional_fields(basic_result, returned, task)


def _corrected_basic_result(returned: Any, task: Task, cancelled: Cancellation) -> Result:
    """Return a Result with only a valid status, reason, exit code and error, taken from what an executor returned."""
    result = _with_valid_basic_fields(returned, task)
    if result.status is Status.SUCCESS:
        return result
    return _with_stop_reason(result, task, cancelled)


def _copy_optional_fields(result: Result, returned: Result, task: Task) -> Result:
    """Return `result` with the optional fields of `returned` copied into it, such as warnings or a returned value.

    `returned` is what the executor has returned. `result` is its checked copy, which has only the status, reason, exit
    code and error so far.
    """
    if returned.has_artifacts or returned.warnings:
        # The checked copy of a success has no error text, so take the text from `returned`.
        text = result.error or _storable_text(returned.error or "")
        result = replace(result, error=text, has_artifacts=returned.has_artifacts, warnings=returned.warnings)
    if returned.gaps_json:
        result = replace(result, gaps_json=returned.gaps_json)
    if isinstance(returned.retry_after, RetryTime):
        result = replace(result, retry_after=returned.retry_after)
    if returned.retryable is False:
        result = replace(result, retryable=False)
    if task.spec.returns:
        result = replace(result, returned_json=returned.returned_json)
    # `proof` records how the task's processes ended. Only built-in executors set it, so only with a proof are the
    # remaining fields trusted.
    if not isinstance(returned.proof, TerminationProof):
        return result
    if returned.proof is NOT_STARTED and task.spec.type not in ("SHELL", "PYTHON", "CALL"):
        # A custom executor may have run other commands before the one that did not start.
        return result
    return replace(
        result,
        # A built-in executor may put a warning into the `error` of a success.
        error=result.error or _storable_text(returned.error or ""),
        proof=returned.proof,
        background_ended=returned.background_ended,
        returned_json=returned.returned_json,
        exception=returned.exception,
    )


def _is_plain_success(returned: Result) -> bool:
    """Return whether the executor returned a success that needs no correction, as most results are."""
    # The agent collects the output separately, so a valid result has none.
    has_valid_basic_fields = (
        returned.status is Status.SUCCESS
        and type(returned.exit_code) is int
        and returned.reason is None
        and returned.error == ""
        and returned.output == ""
        and returned.output_bytes == 0
    )
    if not has_valid_basic_fields:
        return False
    # Built-in executors are trusted. Only they set `proof`, a record of how the task's processes ended.
    is_from_builtin_executor = type(returned.proof) is TerminationProof
    # A custom executor's result passes only if all its remaining fields have their defaults.
    return is_from_builtin_executor or returned == _SUCCESS_WITH_NO_OTHER_FIELDS


def _with_valid_basic_fields(returned: Any, task: Task) -> Result:
    """Return a Result with only the status, reason, exit code and error, or a failure if these are invalid."""
    try:
        status = Status(returned.status)
        reason = None
        if returned.reason:
            reason = Reason(returned.reason)
        exit_code = returned.exit_code
        if exit_code is not None:
            exit_code = int(exit_code)
        error = _storable_text(returned.error or "")
    except (AttributeError, TypeError, ValueError) as invalid:
        if isinstance(returned, Result):
            return _invalid_result_failure(task, f"an invalid value ({invalid})")
        return _invalid_result_failure(task, SHORT_REPR.repr(returned))
    if not status.final:
        return _invalid_result_failure(task, SHORT_REPR.repr(returned))
    if status is Status.SUCCESS:
        return Result(status, None, exit_code)
    return Result(status, reason or Reason.EXECUTOR_ERROR, exit_code, error)


def _invalid_result_failure(task: Task, description: str) -> Result:
    error = f"executor {task.spec.type} returned {description} instead of a result"
    return failure(Reason.EXECUTOR_ERROR, _storable_text(error))


def _with_stop_reason(result: Result, task: Task, cancelled: Cancellation) -> Result:
    """Correct a failed result, so that it says "stopped" only if the agent really has stopped the attempt.

    For example, a cancelled task dies from the signal, and its executor reports SIGNAL: that becomes CANCELLED. If an
    executor reports CANCELLED although nobody has cancelled the task, that becomes EXECUTOR_ERROR.
    """
    stop_reason = Reason(cancelled.reason) if cancelled.is_set() else None
    if result.reason is stop_reason:
        return result
    is_cancelled = result.status is Status.CANCELLED
    # An executor that is asked to stop may raise an error, or its process may die from the signal.
    was_aborted = is_cancelled or result.reason in {Reason.EXECUTOR_ERROR, Reason.SIGNAL}
    if stop_reason and was_aborted:
        return stopped_result(stop_reason, result.exit_code, task.spec.timeout)
    claims_a_stop = is_cancelled or result.reason in {Reason.CANCELLED, Reason.AGENT_STOPPED, Reason.FENCED}
    if claims_a_stop:
        error = f"executor {task.spec.type} returned {result.reason}, but was not asked to stop"
        return failure(Reason.EXECUTOR_ERROR, error, exit_code=result.exit_code)
    return result


def _storable_text(value: object) -> str:
    """Return the value as text that can be stored: valid Unicode of at most MAX_ERROR_CHARACTERS characters."""
    text = str(value)
    if len(text) > MAX_ERROR_CHARACTERS:
        text = f"{text[: MAX_ERROR_CHARACTERS - 3]}..."
    return text.encode(errors="replace").decode()
