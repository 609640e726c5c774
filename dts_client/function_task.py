"""FunctionTask: a submitted call, whose result can be waited for."""

import os
import threading
import time
from dataclasses import fields
from functools import cache
from typing import Any, Generic, TypeVar, cast

from dts_client.checkpoints import TaskProgress
from dts_client.client import Client
from dts_client.hints import Hint
from dts_client.http import Document
from dts_client.interception import hooks
from dts_client.status import Status
from dts_client.task import Task
from dts_client.times import Duration, seconds
from dts_client.workflows import LOOK_EVERY, read_steps, went_well

R_co = TypeVar("R_co", covariant=True)
_waiting = threading.Lock()
_STORED_STATUS = vars(Task)["status"]
_STORED_PROGRESS = vars(Task)["progress"]
"""The slots that the properties of FunctionTask hide."""


class FunctionTask(Task, Generic[R_co]):
    """The task of a function, or of the last step of a workflow.

    `status`, `progress`, `ready` and `get` ask the server, and also update the other fields.
    """

    # Not a field, so that `asdict` and `pickle` never see the client and its token.
    _client: Client | None = None
    _returns = Hint.of(Any)
    _is_handler = False
    """Whether it is a step with when="failure", or follows one. Its own status then says little about the work."""
    _is_single = False
    """Whether it stands only for its own task, even in a workflow."""
    _test_mode: object = None
    """The test mode in which it was submitted."""

    @property
    def status(self) -> Status:
        """The current status. Until the task has succeeded, each read blocks for a request, and may raise Unavailable.

        A workflow has the status of its last step, but ends as `get` does: FAILED if that raises a step's failure.
        """
        task = Task(**_fields_of(self))
        if self._test_mode and self._test_mode != hooks.answer:
            # That test is over, and a real server does not have the task.
            return task.status
        if task.status is not Status.SUCCESS:
            client = self._client or default_client()
            if not (found := client.get(task) if task.status.final else client.task(task)):
                return task.status
            self._update(task := found)
        deciding = task if self._is_single else self._deciding_task(task)
        return deciding.status if deciding else Status.SUCCESS

    @status.setter
    def status(self, status: Status) -> None:
        _STORED_STATUS.__set__(self, status)

    @property
    def progress(self) -> TaskProgress | None:
        """The last value that the function has reported, or None. Like `status`, it may block for a request."""
        self.ready()
        return cast("TaskProgress | None", _STORED_PROGRESS.__get__(self))

    @progress.setter
    def progress(self, progress: TaskProgress | None) -> None:
        _STORED_PROGRESS.__set__(self, progress)

    def ready(self) -> bool:
        """Return whether it has ended, with or without success, so that `get` does not wait."""
        return self.status.final

    def cancel(self) -> None:
        """Cancel the task, or all steps of its workflow except those with when="always". Safe to repeat.

        Does not wait until a running function has stopped. A task that has ended keeps its result.
        """
        client = self._client or default_client()
        if self.workflow and not self._is_single:
            client.cancel_workflow(self.workflow)
        else:
            client.cancel(self.task_id)

    def get(self, timeout: Duration | None = None) -> R_co:
        """Wait for the end of the task, and return what the function returned.

        Raises TaskFailed, in a workflow for the step or item that is the cause. Raises TimeoutError after `timeout`
        seconds, with the reason why it waits; the task then continues.
        Raises ValueError if the return annotation can't rebuild the value.
        A step with when="failure" raises the failure that it has handled, and returns None if there was none.
        """
        return self._value((self._client or default_client()).wait(self.task_id, timeout), timeout)

    async def aget(self, timeout: Duration | None = None) -> R_co:
        """Like `get`, for asyncio. Cancelling the wait does not cancel the task."""
        import asyncio

        client, pause = self._client or default_client(), 0.01
        end = float("inf") if timeout is None else time.monotonic() + seconds(timeout)
        while True:
            task = await asyncio.to_thread(self._look, client, end - time.monotonic())
            if task.status.final or (left := end - time.monotonic()) <= 0:
                return await asyncio.to_thread(self._value, task, timeout)
            pause = min(pause * 1.5, LOOK_EVERY, left)
            await asyncio.sleep(pause)  # noqa: TID251

    def _look(self, client: Client, left: float) -> Task:
        # A request that waits occupies one of the loop's few threads, and can't be cancelled. But the server needs one
        # from a parent to find a deadlock, and the test mode needs one to report a task that can't end.
        if left > 2 and "TASK_API_URL" in os.environ and _waiting.acquire(blocking=False):
            try:
                return client.wait(self.task_id, 2)
            finally:
                _waiting.release()
        return client.wait(self.task_id, 2 if hooks.answer else 0)

    def __eq__(self, other: object) -> bool:
        return _fields_of(self) == _fields_of(other) if isinstance(other, Task) else NotImplemented

    __hash__ = Task.__hash__

    def __repr__(self) -> str:
        return f"Function{Task(**_fields_of(self))!r}"

    def __getstate__(self) -> list[Any]:
        return list(_fields_of(self).values())

    def _update(self, task: Task) -> None:
        # The status comes last, so that another thread that sees the end also sees the result.
        for name in sorted(_fields_of(task), key=lambda name: name == "status"):
            object.__setattr__(self, name, getattr(task, name))

    def _value(self, task: Task, timeout: Duration | None) -> R_co:
        self._update(task)
        client, deciding = self._client or default_client(), self._deciding_task(task)
        return cast("R_co", deciding and client._value_of(deciding, timeout, self._returns))  # noqa: SLF001

    def _deciding_task(self, task: Task) -> Task | None:
        """Return the task whose value or error `get` reports; None for a handler that had no failure to handle."""
        is_explained = task.status is Status.SUCCESS or task.agent
        if not (task.workflow and task.status.final) or (is_explained and not self._is_handler):
            return task
        client = self._client or default_client()
        steps = read_steps(client._http, task.workflow)  # noqa: SLF001
        if self._is_handler and task.status is Status.CANCELLED and all(map(went_well, steps)):
            return None
        return _first_failure(client, task, steps)


def function_task(task: object, client: Client, returns: Hint | None = None) -> FunctionTask[Any]:
    """Return a task with `get`. The tasks of common.client keep their own class."""
    if isinstance(task, Task):
        task = FunctionTask(**_fields_of(task))
        vars(task).update(_client=client, _returns=returns or Hint.of(Any), _test_mode=hooks.answer)
    return cast("FunctionTask[Any]", task)


@cache
def default_client() -> Client:
    """Return the client for functions that have none of their own."""
    return Client()


def _fields_of(task: Task) -> dict[str, Any]:
    """Return the fields as they were last read, without a request."""
    return {field.name: vars(Task)[field.name].__get__(task) for field in fields(Task)}


def _first_failure(client: Client, last: Task, steps: list[Document]) -> Task:
    """Return the task whose failure explains why the last step of a workflow has no value."""
    own = f"{last.task_id}."
    failed = [task for step in steps for task in (step, *step.get("tasks", ())) if task["status"] == Status.FAILED]
    failed = [task for task in failed if not task.get("failureAllowed") or f"{task['taskId']}.".startswith(own)]
    # A step with forEach fails after its items, but maybe in the same millisecond.
    first = min(failed, key=lambda step: (step.get("finishedAt") or "", "." not in step["name"]), default=None)
    task = client.task(first["taskId"]) if first else last
    # Somebody may have retried it meanwhile.
    return task if task.status is Status.FAILED else last
