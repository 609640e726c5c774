"""Calls the function of a task in this process, with its retries."""

import asyncio
import json
import os
import pkgutil
import sys
import threading
import traceback
from collections import ChainMap
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from contextvars import Context, ContextVar, copy_context
from copy import deepcopy
from types import CoroutineType
from typing import Any

from dts_client.http import Document
from dts_client.outcomes import Refused, arguments, brief, raised, returned, trim_traceback
from dts_client.status import Status
from dts_client.task_rules import ARGUMENT_TYPE, LARGEST_VALUE, NOT_RETRIED, WITH_RETURNS
from dts_client.testing.records import Record
from dts_client.testing.variables import keep_progress, prepare_attempt

current_task: ContextVar[str] = ContextVar("current_task", default="")
_lock = threading.Lock()
_overlays: list[dict[str, str | None]] = []
_replaced: dict[str, str | None] = {}


def call(record: Record, needs: Sequence[Record], folder: str) -> None:
    """Run attempts without pauses, until the task has ended. Their files are kept in `folder`."""
    # Without this, the text of a RetryAfter warns that it is ignored.
    vars(sys)["_dts_retry_after"] = True
    while not record.status.final:
        attempt = record.task["attempt"] + 1
        record.update(attempt=attempt, agent="test")
        variables = prepare_attempt(record, needs, folder)
        with _variables(variables):
            outcome = _isolated_attempt(record.task)
        keep_progress(record, variables)
        if "returned" in outcome:
            if warnings := [{"kind": ARGUMENT_TYPE, "message": text} for text in outcome.get("warnings", ())]:
                record.update(warnings=[*record.task.get("warnings", ()), *warnings])
            record.end(Status.SUCCESS, exitCode=0, returned=json.loads(outcome["returned"]))
        elif outcome.get("done") or outcome.get("final") or attempt > record.task["retries"]:
            error = f"{outcome['error']}. {NOT_RETRIED}" if outcome.get("done") else outcome["error"]
            if "retry_after" in outcome:
                error += f". No retry is left, because `retries` is {record.task['retries']}"
            ending = {"reason": outcome.get("reason", "EXIT_CODE"), "exitCode": outcome.get("code", 1)}
            record.end(Status.FAILED, error=error, exception=outcome.get("exception"), **ending)
        else:
            record.update(failures=attempt)


def _isolated_attempt(task: Document) -> Document:
    """As on an agent, the function sees neither its caller's event loop nor its context, such as Flask's request."""
    if not _in_event_loop():
        # The test's database transaction may belong to this thread.
        return Context().run(_attempt, task)
    with ThreadPoolExecutor(1) as pool:
        return pool.submit(Context().run, _attempt, task).result()


def _in_event_loop() -> bool:
    try:
        return asyncio.get_running_loop().is_running()
    except RuntimeError:
        return False


def _attempt(task: Document) -> Document:
    current_task.set(task["taskId"])
    name = task["content"]
    try:
        function = pkgutil.resolve_name(name)
    except Exception as error:  # noqa: BLE001
        return {"reason": "SPAWN_ERROR", "code": None, "error": f"can't import {name}: {brief(error)}"}
    warnings: list[str] = []
    try:
        sent = deepcopy({key: task[key] for key in ("args", "kwargs", "encoded")})
        args, kwargs = arguments(name, function, sent, warnings)
        value = function(*args, **kwargs)
        if isinstance(value, CoroutineType):
            value = _awaited(value)
    except Refused as error:
        return {"reason": "SPAWN_ERROR", "code": None, "error": str(error)}
    except SystemExit as error:
        code = error.code if isinstance(error.code, int | None) else 1
        return {"code": code, "error": f"exit code {code}"} if code else {"returned": "null"}
    # Not BaseException: Ctrl-C and pytest.fail must reach the test.
    except (Exception, asyncio.CancelledError) as error:  # noqa: BLE001
        traceback.print_exception(trim_traceback(error))
        return raised(name, error, task["retryOn"])
    outcome = returned(name, value, WITH_RETURNS if task["returns"] else LARGEST_VALUE, function, task["args"])
    return outcome | {"warnings": warnings}


def _awaited(coroutine: Any) -> Any:
    # In another thread, because asyncio.run would unset an event loop that the test has set for this one.
    with ThreadPoolExecutor(1) as pool:
        return pool.submit(copy_context().run, asyncio.run, coroutine).result()


@contextmanager
def _variables(own: dict[str, str]) -> Iterator[None]:
    """Set environment variables during a call. Calls in several threads may end in any order."""
    with _lock:
        # A task inherits the files of the task that submits it, but not its variables.
        of_parent = next((overlay for overlay in _overlays if overlay["TASK_ID"] == current_task.get()), {})
        variables = {name: _replaced[name] for name in of_parent if name != "TASK_FILES"} | own
        for name in variables:
            _replaced.setdefault(name, os.environ.get(name))
        _overlays.insert(0, variables)
    try:
        _set_variables(variables)
        yield
    finally:
        with _lock:
            _overlays.remove(variables)
            others = ChainMap(*_overlays)
            _set_variables({name: others[name] if name in others else _replaced.pop(name) for name in variables})


def _set_variables(variables: Mapping[str, str | None]) -> None:
    for name, value in variables.items():
        if value is None:
            os.environ.pop(name, None)
        else:
            os.environ[name] = value
