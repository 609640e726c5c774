"""Turns what the process of a call has reported into the call's Result."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from pydantic_core import from_json

from common.domain.result import LARGEST_RETURN, LARGEST_VALUE, Reason, Result, exit_result
from common.domain.retry_time import decode_retry_time
from common.domain.status import Status
from common.domain.task import TaskSpec
from common.domain.task_limits import MOST_WARNINGS
from common.executors.warm.protocol import NOT_REPORTED
from dts_client.status import exception_of
from dts_client.task_rules import ARGUMENT_TYPE, NOT_RETRIED


def largest_value(spec: TaskSpec) -> int:
    """Return how many bytes of JSON the function of this task may return."""
    return LARGEST_RETURN if spec.returns else LARGEST_VALUE


def read_outcome(report: str | bytes, returned: str | bytes) -> Mapping[str, Any]:
    """Parse the report of a call and its value, which are both JSON; empty if the process did not get so far."""
    # The function itself may have written them. So nothing in them is certain.
    try:
        outcome = from_json(report)
    except ValueError:
        return {}
    if not isinstance(outcome, dict):
        return {}
    try:
        if returned:
            from_json(returned)
    except ValueError as error:
        return {"code": 1, "done": True, "error": f"the function returned a value that can't be stored: {error}"}
    return {**outcome, "returned": returned if isinstance(returned, str) else returned.decode()}


def explained(result: Result, outcome: Mapping[str, Any]) -> Result:
    """Add the returned value, or the reason of the failure. A function that has returned is not retried."""
    if result.reason is Reason.EXECUTOR_ERROR and type(outcome.get("code")) is int:
        # The interpreter died before it could collect the exit code. The call itself knew it.
        known = exit_result(outcome["code"])
        result = replace(known, proof=result.proof, background_ended=result.background_ended)
    result = _with_findings(result, outcome)
    if result.status is Status.SUCCESS and not outcome.get("done"):
        return replace(result, returned_json=str(outcome.get("returned", "")))
    if error := _failure_after_return(result, outcome):
        reason = result.reason or Reason.EXIT_CODE
        return replace(result, status=Status.FAILED, reason=reason, error=f"{error}. {NOT_RETRIED}", retryable=False)
    # It also counts if the process has reached its time limit after the function had raised it.
    result = replace(result, retry_after=decode_retry_time(outcome.get("retry_after")))
    if result.reason is not Reason.EXIT_CODE or "error" not in outcome:
        return result
    if outcome.get("reason") == Reason.SPAWN_ERROR:
        return replace(result, reason=Reason.SPAWN_ERROR, exit_code=None, error=str(outcome["error"]))
    exception = exception_of(outcome.get("exception"))
    return replace(result, error=str(outcome["error"]), exception=exception, retryable=not outcome.get("final"))


def _with_findings(result: Result, outcome: Mapping[str, Any]) -> Result:
    """Add what only the call could see: the options of its decorator, and arguments of unexpected types."""
    if isinstance(options := outcome.get("options"), dict):
        result = replace(result, decorator_options=tuple((name, str(value)) for name, value in options.items()))
    if isinstance(warnings := outcome.get("warnings"), list):
        for message in warnings[:MOST_WARNINGS]:
            result = result.warn(ARGUMENT_TYPE, str(message))
    return result


def _failure_after_return(result: Result, outcome: Mapping[str, Any]) -> str:
    """Return what went wrong after the function had returned, or ''."""
    if result.reason and not result.charged:
        return ""
    if outcome.get("done"):
        return str(outcome.get("error"))
    if outcome.get("returned"):
        return f"{result.error}, after the function had returned. Check the threads and atexit handlers that it leaves"
    if not outcome and result.exit_code == NOT_REPORTED:
        return "the function closed the file descriptor for its value. Close only the files that it has opened"
    return ""
