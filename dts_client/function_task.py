"""FunctionTask: a submitted call, whose result can be waited for."""

import time
from dataclasses import fields
from functools import cache
from typing import Any, Generic, TypeVar, cast

from dts_client.client import Client
from dts_client.hints import Hint
from dts_client.http import Document
from dts_client.interception import hooks
from dts_client.status import Status
from dts_client.task import Task
from dts_client.times import Duration, seconds
from dts_client.workflows import LOOK_EVERY, read_steps, went_well

R_co = TypeVar("R_co", covariant=True)


class FunctionTask(Task, Generic[R_co]):
    """The task of a function, or of the last step of a workflow. Its fields are those at the time of submission."""

    # Not a field, so that `asdict` and `pickle` never see the client and its token.
    _client: Client | None = None
    _returns = Hint.of(Any)
    _is_handler = False
    """Whether it is a step with when="failure", or follows one. Its own status then says little about the work."""

    def get(self, timeout: Duration | None = None) -> R_co:
        """Wait for the end of the task, and return what the function returned.

        Raises TaskFailed, in a workflow for the step or item that is the cause. Raises TimeoutError after `timeout`
        seconds; the task then continues. Raises ValueError if the return annotation can't rebuild the value.
        A step with when="failure" raises the failure that it has handled, and returns None if there was none.
        """
        return self._value((self._client or default_client()).wait(self.task_id, timeout), timeout)

    async def aget(self, timeout: Duration | None = None) -> R_co:
        """Like `get`, for asyncio. Cancelling the wait does not cancel the task."""
        import asyncio

        client, pause = self._client or default_client(), 0.01
        end = float("inf") if timeout is None else time.monotonic() + seconds(timeout)
        while True:
            # A request that waits would occupy one of the loop's few threads, and could not be cancelled.
            # The test mode needs one, to report a task that can't end.
            task = await asyncio.to_thread(client.wait, self.task_id, 2 if hooks.answer else 0)
            if task.status.final or (left := end - time.monotonic()) <= 0:
                return await asyncio.to_thread(self._value, task, timeout)
            pause = min(pause * 1.5, LOOK_EVERY, left)
            await asyncio.sleep(pause)  # noqa: TID251

    def __eq__(self, other: object) -> bool:
        return _fields_of(self) == _fields_of(other) if isinstance(other, Task) else NotImplemented

    __hash__ = Task.__hash__

    def _value(self, task: Task, timeout: Duration | None) -> R_co:
        client = self._client or default_client()
        is_explained = task.status is Status.SUCCESS or task.agent
        if task.workflow and task.status.final and (self._is_handler or not is_explained):
            steps = read_steps(client._http, task.workflow)  # noqa: SLF001
            if self._is_handler and task.status is Status.CANCELLED and all(map(went_well, steps)):
                return cast("R_co", None)
            task = _first_failure(client, task, steps)
        return cast("R_co", client._value_of(task, timeout, self._returns))  # noqa: SLF001


def function_task(task: object, client: Client, returns: Hint | None = None) -> FunctionTask[Any]:
    """Return a task with `get`. The tasks of common.client keep their own class. Internal."""
    if isinstance(task, Task):
        task = FunctionTask(**_fields_of(task))
        vars(task).update(_client=client, _returns=returns or Hint.of(Any))
    return cast("FunctionTask[Any]", task)


@cache
def default_client() -> Client:
    """Return the client for functions that have none of their own. Internal."""
    return Client()


def _fields_of(task: Task) -> dict[str, Any]:
    return {field.name: getattr(task, field.name) for field in fields(Task)}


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
