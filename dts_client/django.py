"""A backend for Django's tasks framework; see docs/django.md. Before Django 6.0 it needs the package django-tasks."""

from __future__ import annotations

import json
import logging
import math
import os
import re
import signal
from collections.abc import Mapping, Sequence
from contextlib import suppress
from copy import copy, deepcopy
from datetime import datetime
from inspect import iscoroutinefunction
from traceback import format_exception
from typing import TYPE_CHECKING, Any

import django
from asgiref.sync import async_to_sync
from django.apps import apps
from django.conf import settings
from django.db import connections
from django.utils import timezone
from django.utils.module_loading import import_string

from dts_client.arguments import encode_argument, encode_arguments
from dts_client.encoding import decode, map_encoded
from dts_client.errors import InvalidTask
from dts_client.hints import Hint
from dts_client.marks import plain
from dts_client.objects import EncodingError
from dts_client.options import Options, check_options, check_shared, keep_running_code, merged
from dts_client.outcomes import trim_traceback
from dts_client.signatures import check_signature
from dts_client.status import Status

if TYPE_CHECKING or django.VERSION < (6, 0):
    from django_tasks import base, exceptions, signals
    from django_tasks.backends.base import BaseTaskBackend
else:
    from django.tasks import base, exceptions, signals
    from django.tasks.backends.base import BaseTaskBackend

if TYPE_CHECKING:
    from dts_client.client import Client
    from dts_client.task import Task

_RUN = f"{__name__}:run"
_SETTINGS = "DJANGO_SETTINGS_MODULE"
_STATUSES = {
    Status.RUNNING: "RUNNING",
    Status.SUCCESS: "SUCCESSFUL",
    Status.FAILED: "FAILED",
    Status.CANCELLED: "FAILED",
}


class Backend(BaseTaskBackend):
    """Runs Django's tasks on agents. Its OPTIONS are those of `submittable`.

    Values are converted as in Django, unless they contain a type that JSON lacks. Bytes that are not UTF-8 stay bytes,
    so put binary data into a dataclass to always get bytes. A task that another one enqueues inherits its queue.
    """

    supports_defer = supports_async_task = supports_get_result = supports_priority = True

    def __init__(self, alias: str, params: dict[str, Any]) -> None:
        super().__init__(alias, params)
        self._fields = {name: value for name, value in self.options.items() if name != "client"}
        check_options(self._fields, Options.__optional_keys__, f"TASKS[{alias!r}]")
        check_shared(self._fields, f"TASKS[{alias!r}]")
        for name in params:
            if name.lower() in {"client", *Options.__optional_keys__}:
                advice = f'Write "OPTIONS": {{"{name.lower()}": ...}}'
                raise InvalidTask(f"{name} has no effect in TASKS[{alias!r}]. {advice}")
        keep_running_code(self._fields)

    def enqueue(self, task: base.Task[..., Any], args: Any, kwargs: Any) -> base.TaskResult[Any]:
        """Submit the task at once, even inside a transaction. Raises the errors of `Function.submit`."""
        self.validate_task(task)
        name = task.module_path
        if name.startswith("__main__."):
            advice = "Move it to a module like tasks.py, and import it from there"
            raise InvalidTask(f"agents can't import {name}, because it is in the running script. {advice}")
        if not (found := _find(name)) or found.func is not task.func:
            raise InvalidTask(f"agents can't import {name}: put @task of {base.__package__} above it, in a module")
        check_signature(task.func, name, [None, *args] if task.takes_context else args, kwargs)
        args = [_normalized(arg, Hint.of_argument(task.func, at, task.takes_context)) for at, arg in enumerate(args)]
        kwargs = {_plain(key): _normalized(value, Hint.of_argument(task.func, key)) for key, value in kwargs.items()}
        # Only a check against the annotations. `submit` encodes the arguments, but does not know the function.
        encode_arguments(task.func, args, kwargs, f"{name}: ", first=int(task.takes_context))
        about = {"task": name, "backend": self.alias, "queue": task.queue_name, "priority": task.priority}
        fields = {"name": name[:200], **self._fields_of(task), "type": "CALL", "args": [about, *args], "kwargs": kwargs}
        result = _stored_result(task, self._client().submit(_RUN, **fields))
        signals.task_enqueued.send(type(self), task_result=result)
        return result

    def get_result(self, result_id: str) -> base.TaskResult[Any]:
        """Return the current state of a task. Raises TaskResultDoesNotExist, also for tasks that are not Django's."""
        # An id often comes from a URL, and the API refuses a malformed one with another error.
        stored = self._client().get(str(result_id)) if re.fullmatch(r"\w[\w.:-]{0,200}", str(result_id)) else None
        if stored is None or stored.spec.content != _RUN:
            raise exceptions.TaskResultDoesNotExist(result_id)
        return _stored_result(_task_of(stored.spec.args[0]).using(run_after=_time(stored.spec.start_at)), stored)

    def _client(self) -> Client:
        # Agents load this module too, and need no HTTP library.
        from dts_client.function_task import default_client

        return self.options.get("client") or default_client()

    def _fields_of(self, task: base.Task[..., Any]) -> dict[str, Any]:
        own: dict[str, Any] = {}
        if module := os.environ.get(_SETTINGS):
            own["env"] = {_SETTINGS: module, **(self._fields.get("env") or {})}
        if task.queue_name != base.DEFAULT_TASK_QUEUE_NAME:
            own["labels"] = {**(self._fields.get("labels") or {}), "queue": task.queue_name}
        if task.priority:
            # From -100 ... 100 to 0 ... 9. Django's default stands for the priority in OPTIONS, or that of dts.
            usual = 4 if self._fields.get("priority") is None else int(self._fields["priority"])
            room, rounded = (9 - usual, math.ceil) if task.priority > 0 else (usual, math.floor)
            own["priority"] = usual + rounded(task.priority * room / 100)
        if start := task.run_after:
            own["start_at"] = start if timezone.is_aware(start) else start.astimezone()
        return merged(self._fields, own)


def run(about: Mapping[str, Any], /, *args: Any, **kwargs: Any) -> Any:
    """Set up Django on an agent, and call the task that `about` describes."""
    task = _set_up(about)
    workers = _workers(os.environ.get("DTS_AGENT", ""), int(os.environ["TASK_ATTEMPT"]))
    result = _result(task, os.environ["TASK_ID"], args, kwargs, Status.RUNNING)
    result = _changed(result, started_at=timezone.now(), last_attempted_at=timezone.now(), worker_ids=workers)
    sender = type(task.get_backend())
    context = [base.TaskContext(task_result=result)] if task.takes_context else []
    _close_old_connections()
    signals.task_started.send(sender, task_result=result)
    try:
        value = _normalized(_call(task, *context, *args, **kwargs), Hint.of_result(task.func))
    except BaseException as error:
        trim_traceback(error)
        path = f"{type(error).__module__}.{type(error).__qualname__}"
        result.errors.append(base.TaskError(exception_class_path=path, traceback="".join(format_exception(error))))
        signals.task_finished.send_robust(sender, task_result=_ended(result, "FAILED", timezone.now(), None))
        raise
    else:
        # A receiver that fails must not cause a retry of finished work. Django logs its exception.
        signals.task_finished.send_robust(sender, task_result=_ended(result, "SUCCESSFUL", timezone.now(), value))
        return value
    finally:
        _close_old_connections()


def _set_up(about: Mapping[str, Any]) -> base.Task[..., Any]:
    if not apps.ready:
        django.setup()
    return _task_of(about)


def _target(args: Sequence[Any]) -> tuple[Any, int]:
    """Return the function whose annotations apply to these arguments of `run`, and the offset of its positions."""
    task = _set_up(args[0])
    return task.func, task.takes_context - 1


vars(run)["_dts_target"] = _target


def _call(task: base.Task[..., Any], /, *args: Any, **kwargs: Any) -> Any:
    """Call the task. Django runs an async one in another thread, where the agent's handler of SIGTERM must find it."""
    cancel_on_stop = getattr(signal.getsignal(signal.SIGTERM), "cancel_on_stop", None)
    if cancel_on_stop and iscoroutinefunction(task.func):
        return async_to_sync(cancel_on_stop)(task.acall(*args, **kwargs))
    return task.call(*args, **kwargs)


def _normalized(value: Any, hint: Hint) -> Any:
    """Convert the types that Django accepts to those of JSON. Other values stay, to be encoded or refused."""
    converted = value
    try:
        json.dumps(converted := _plain(value))
    except RecursionError:
        return value
    except (TypeError, ValueError):
        # A value that needs marks anyway stays as it is, if it can be rebuilt.
        with suppress(InvalidTask):
            encode_argument(value, hint, "")
            return value
    return converted


def _plain(value: Any) -> Any:
    if isinstance(value, str | int | float):
        return json.loads(json.dumps(value))
    if isinstance(value, bytes):
        with suppress(UnicodeDecodeError):
            return value.decode()
    elif isinstance(value, Mapping):
        items = {_plain_key(key): _plain(item) for key, item in value.items()}
        # With the keys 1 and "1", one item would be lost.
        return items if len(items) == len(value) else value
    elif isinstance(value, Sequence):
        return [_plain(item) for item in value]
    return value


def _plain_key(key: Any) -> Any:
    if isinstance(key, int | float | None):
        return json.dumps(key)
    return _plain(key) if isinstance(key, str | bytes) else key


def _find(name: str) -> base.Task[..., Any] | None:
    found = import_string(name)
    return found if isinstance(found, base.Task) else None


def _task_of(about: Mapping[str, Any]) -> base.Task[..., Any]:
    if not (task := _find(about["task"])):
        raise InvalidTask(f"{about['task']} is not a task in this version of the project: put @task above it")
    return task.using(backend=about["backend"], queue_name=about["queue"], priority=about["priority"])


def _stored_result(task: base.Task[..., Any], stored: Task) -> base.TaskResult[Any]:
    ended, started = stored.result, _time(stored.started_at)

    def rebuilt(key: int | str, value: Any) -> Any:
        return _rebuilt(value, Hint.of_argument(task.func, key, task.takes_context - 1))

    args, kwargs = map_encoded(stored.spec.args, stored.spec.kwargs, getattr(stored.spec, "encoded", ()), rebuilt)
    result = _changed(
        _result(task, stored.task_id, args[1:], kwargs, stored.status),
        enqueued_at=_time(stored.created_at),
        started_at=started,
        last_attempted_at=started,
        worker_ids=_workers(stored.agent, stored.attempt),
    )
    if ended and (raised := ended.exception):
        path = raised.type if "." in raised.type else f"builtins.{raised.type}"
        result.errors.append(base.TaskError(exception_class_path=path, traceback=raised.traceback))
    elif stored.status in (Status.FAILED, Status.CANCELLED):
        why = f"{task.module_path} is {stored.status}" + (f": {ended.error}" if ended and ended.error else "")
        result.errors.append(base.TaskError(exception_class_path="dts_client.TaskFailed", traceback=why))
    value = ended and _rebuilt(ended.returned, Hint.of_result(task.func))
    return _ended(result, result.status, _time(stored.finished_at), value)


def _rebuilt(value: Any, hint: Hint) -> Any:
    """A task's status and errors must stay readable after a class has changed. Its values are then plain JSON."""
    try:
        return decode(value, hint)
    except EncodingError as error:
        logging.getLogger(__name__).warning("A value of a task is returned as plain JSON: %s", error)
        return plain(value)


def _result(
    task: base.Task[..., Any], task_id: str, args: Sequence[Any], kwargs: dict[str, Any], status: Status
) -> base.TaskResult[Any]:
    result: base.TaskResult[Any] = base.TaskResult(
        task=task, id=task_id, status=base.TaskResultStatus(_STATUSES.get(status, "READY")), backend=task.backend,
        args=[], kwargs={}, errors=[], worker_ids=[],
        enqueued_at=None, started_at=None, last_attempted_at=None, finished_at=None,
    )  # fmt: skip
    return _changed(result, args=deepcopy(list(args)), kwargs=deepcopy(kwargs))


def _ended(result: base.TaskResult[Any], status: str, at: datetime | None, value: Any) -> base.TaskResult[Any]:
    result = _changed(result, status=base.TaskResultStatus(status), finished_at=at)
    object.__setattr__(result, "_return_value", value)
    return result


def _changed(result: base.TaskResult[Any], **fields: Any) -> base.TaskResult[Any]:
    """Like `replace`, but without the constructor, which refuses arguments like UUIDs."""
    result = copy(result)
    for name, value in fields.items():
        # Django's own backends set fields this way too.
        object.__setattr__(result, name, value)
    return result


def _workers(agent: str, attempts: int) -> list[str]:
    """Django counts attempts by this list. The agents of earlier ones are only in the task's history."""
    return [*[""] * (attempts - 1), agent] if attempts else []


def _time(text: str | None) -> datetime | None:
    if not text:
        return None
    time = datetime.fromisoformat(text)
    return time if settings.USE_TZ else time.astimezone().replace(tzinfo=None)


def _close_old_connections() -> None:
    """Do what Django does around each request, for `reuse`. In the test mode, the test's transaction stays open."""
    for connection in connections.all(initialized_only=True):
        if not connection.in_atomic_block:
            connection.close_if_unusable_or_obsolete()
