"""The rest of a command between two reads of a task. It ends as soon as the task has news."""

import threading
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple, Protocol

from common.clock import Clock, SystemClock
from common.domain.errors import DtsError
from dts_client.api import path_of
from dts_client.http import Document, Http
from dts_client.status import Status

if TYPE_CHECKING:
    from common.service.store_service import StoreService
    from common.service.tasks import Tasks
    from dts_tools.cli.task_client import TaskClient

LONG, BRIEF = 30, 1
"""How many seconds a request waits at the API: usually, and if the command has to look at something else, too."""


class WantedOutput(NamedTuple):
    """An offset in the log of an attempt or, if `in_tail`, a position in its live tail."""

    task_id: str
    attempt: int
    offset: int
    in_tail: bool


class Wakeups(Protocol):
    """Without news, a call takes at least `rest` seconds. Errors are left to the next read. Not thread-safe."""

    def wait_for_end(self, task_id: str, rest: float, *, brief: bool) -> None:
        """Wait until the task has ended. If `brief`, for about a second at most."""

    def wait_for_output(self, wanted: WantedOutput, rest: float, *, brief: bool) -> None:
        """Wait until the attempt has output at this offset, or no more can follow."""


def wakeups_of(tasks: Tasks | TaskClient, clock: Clock) -> Wakeups:
    """Return the wake-ups of an API or a store."""
    http = getattr(tasks, "http", None)
    return _ApiWakeups(http, clock) if http else _StoreWakeups(tasks, clock)  # type: ignore[arg-type]


class _ApiWakeups:
    """Lets a request wait at the API, with `Prefer: wait`."""

    def __init__(self, http: Http, clock: Clock) -> None:
        self._http, self._clock = http, clock
        self._last_path = ""

    def wait_for_end(self, task_id: str, rest: float, *, brief: bool) -> None:
        self._wait(path_of(task_id), lambda task: Status(task["status"]).final, rest, brief=brief)

    def wait_for_output(self, wanted: WantedOutput, rest: float, *, brief: bool) -> None:
        task_id, attempt, offset, in_tail = wanted
        route = "log/tail" if in_tail else "log"
        path = f"{path_of(task_id)}/{route}?attempt={attempt}&offset={offset}&limit=64"
        self._wait(path, lambda page: page["nextOffset"] > offset or page["complete"], rest, brief=brief)

    def _wait(self, path: str, is_news: Callable[[Document], bool], rest: float, *, brief: bool) -> None:
        until = self._clock.monotonic() + rest
        with suppress(DtsError):
            found = self._http.ask("GET", path, headers={"Prefer": f"wait={BRIEF if brief else LONG}"})
            # A log stays complete while its task waits for a retry. That is news only once.
            if is_news(found) and path != self._last_path:
                self._last_path = path
                return
        # An API that has too many waiting requests answers at once.
        self._clock.wait(threading.Event(), max(0.0, until - self._clock.monotonic()))


class _StoreWakeups:
    """Asks the store for a hint. It waits only for `rest`, because learners' agents send none."""

    def __init__(self, service: StoreService, clock: Clock) -> None:
        from common.features.queries.hints import HintListener

        self._service, self._clock = service, clock
        self._hints = HintListener(service, SystemClock())

    def wait_for_end(self, task_id: str, rest: float, *, brief: bool) -> None:
        from common.features.queries.watches import END

        with self._hints.listening(task_id, END, woken := threading.Event()):
            progress = self._hints.watch(task_id, END)
            if not (progress and progress.status.final):
                self._clock.wait(woken, rest)

    def wait_for_output(self, wanted: WantedOutput, rest: float, *, brief: bool) -> None:
        from common.features.queries.watches import CHANGE

        task_id, attempt, offset, in_tail = wanted
        read = self._service.read_tail if in_tail else self._service.read_log
        with self._hints.listening(task_id, CHANGE, woken := threading.Event()):
            # No hint comes for what has happened since the last read.
            progress = self._hints.watch(task_id, CHANGE)
            if progress and (progress.status.final or progress.attempt > attempt):
                return
            with suppress(DtsError):
                if progress and read(task_id, attempt, offset, 64).next_offset > offset:
                    return
            self._clock.wait(woken, rest)
