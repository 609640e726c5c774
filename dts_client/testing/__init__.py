"""The test mode: runs submitted functions and workflows in this process, or only records them. See docs/testing.md."""

from collections.abc import Callable, Mapping
from tempfile import TemporaryDirectory
from typing import Any, Self

from dts_client.client import Client
from dts_client.function_task import FunctionTask, default_client, function_task
from dts_client.interception import NO_SERVER, hooks
from dts_client.names import name_of
from dts_client.task import task_of
from dts_client.testing.routes import NeedsServer, Routes
from dts_client.testing.runner import NeverEnds, Runner

__all__ = ["LocalTasks", "NeedsServer", "NeverEnds"]


class LocalTasks:
    """A context manager. Inside it, no client in any thread of this process reaches a server.

    A function runs before `submit` returns, in the same thread unless that runs an event loop.
    Commands and runs of jobs are only recorded.
    The `job` of such a run has its id and parameters.

    A function that submits tasks needs `submits` or a token of its own, as on an agent. If your agents pass a token on,
    set their DTS_ENV_PASSTHROUGH in the test too. Threads that a function starts count as part of the test.
    Output goes to the test's output. TASK_FILES is the working directory, and TASK_ARTIFACTS is deleted at the end.
    Progress changes only when an attempt has ended. Cancelling a workflow never ends its steps with when="always".
    """

    def __init__(self) -> None:
        self._runner = Runner()
        self._routes = Routes(self._runner)

    def __enter__(self) -> Self:
        self._folder = TemporaryDirectory(prefix="dts-test-", ignore_cleanup_errors=True)
        self._runner.folder = self._folder.name
        self._outer, hooks.answer = hooks.answer, self._routes.answer
        return self

    def __exit__(self, *_: object) -> None:
        hooks.answer = self._outer
        self._folder.cleanup()
        # It may have been created without an address.
        default_client.cache_clear()

    @property
    def submitted(self) -> list[FunctionTask[Any]]:
        """All tasks as they are now, oldest first. A `map` is listed as its items, once it has started."""
        client, records = Client(NO_SERVER), list(self._runner.records.values())
        tasks = [function_task(task_of(record.task), client) for record in records if not record.expanded]
        for task in tasks:
            vars(task)["_is_single"] = True
        return tasks

    def of(self, function: str | Callable[..., object]) -> list[FunctionTask[Any]]:
        """Return the submitted tasks of one function."""
        name = name_of(function)
        return [task for task in self.submitted if task.spec.content == name]

    @property
    def schedules(self) -> Mapping[str, Mapping[str, Any]]:
        """The stored schedules by their ids, as JSON documents."""
        return self._routes.stored["schedules"]

    @property
    def jobs(self) -> Mapping[str, Mapping[str, Any]]:
        """The stored jobs by their ids, as JSON documents."""
        return self._routes.stored["jobs"]

    def hold(self) -> None:
        """From now on, only record tasks. They stay PENDING until `run`."""
        self._runner.holding = True

    def run(self) -> None:
        """Run the recorded functions, and those that they submit without a delay."""
        self._runner.release()
