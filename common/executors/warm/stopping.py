"""Turns SIGTERM into an exception in the function of a call, so that its `finally` blocks run."""

# ruff: noqa: TID252

from __future__ import annotations

import _signal  # type: ignore[import-not-found]  # Importing `signal` takes longer than a call.
import _thread
import os
import sys

from .call_logging import flush_records
from .ending import print_error

TYPE_CHECKING = False
if TYPE_CHECKING:
    from asyncio import Task
    from collections.abc import Awaitable
    from types import FrameType
    from typing import Any, NoReturn

_TERM = _signal.SIGTERM
_CHILDS_SHARE = 0.8
"""Of the grace time. The rest is left for the function's own clean-up."""


class StopHandler:
    """Handles SIGTERM during a `with` block in the main thread, unless the application has a handler of its own.

    The signal ends the process at the end of the block. So the agent gets the same result as without a handler,
    whatever the function does with the exception, and an interrupted worker never runs another call.
    """

    def __init__(self) -> None:
        self.grace = 0.0
        """Seconds from the signal until the agent kills the task."""
        self._active = self._received = self._watches_forks = False
        self._task: Task[Any] | None = None
        self._forking_threads: set[int] = set()

    def __repr__(self) -> str:
        return "<the handler of dts that raises TaskStopped>"

    def __enter__(self) -> None:
        if not self._watches_forks:
            self._watches_forks = True
            os.register_at_fork(before=self._block, after_in_parent=self._unblock, after_in_child=self._leave_child)
        if _signal.getsignal(_TERM) == _signal.SIG_DFL:
            _signal.signal(_TERM, self)
        self._active = True

    def __exit__(self, kind: object, error: BaseException | None, frames: object) -> None:
        self._active = False
        if self._received:
            try:
                flush_records()
                if isinstance(error, Exception):
                    print_error(error)
                sys.stdout.flush()
                sys.stderr.flush()
            finally:
                _die()
        self._uninstall()

    def __call__(self, number: int, frame: FrameType | None) -> None:
        if self._received:
            # A second signal must not interrupt the clean-up.
            return
        if not self._active or (frame and frame.f_code is StopHandler.__exit__.__code__):
            _die()
        self._received = True
        if child := _awaited_child(frame):
            _delay_kill(child, self.grace * _CHILDS_SHARE)
        if self._task is None:
            # The task's Python may have no client, or an older one.
            raise getattr(sys.modules.get("dts_client"), "TaskStopped", SystemExit)(128 + number)
        asyncio, loop = sys.modules["asyncio"], self._task.get_loop()
        if asyncio._get_running_loop() is loop and asyncio.current_task() is self._task:  # noqa: SLF001
            # The function computes or blocks, and may never reach an `await`.
            raise asyncio.CancelledError
        loop.call_soon_threadsafe(self._task.cancel)

    async def cancel_on_stop(self, call: Awaitable[Any]) -> Any:
        """Await an async function, in any thread. The signal cancels it. dts_client/django.py uses this name too."""
        import asyncio

        self._task = asyncio.current_task()
        try:
            return await call
        finally:
            own, self._task = self._task, None
            # `gather` waits only for the first of its cancelled tasks. The end of the loop would interrupt the others.
            for task in asyncio.all_tasks() if self._received and sys.version_info >= (3, 11) else ():
                if task is not own and task.cancelling():
                    await asyncio.wait([task])

    def _uninstall(self) -> None:
        if _signal.getsignal(_TERM) is self:
            _signal.signal(_TERM, _signal.SIG_DFL)

    def _block(self) -> None:
        """Hold the signal back during a fork. Python would drop one that the child gets in its first moments."""
        if _TERM not in _signal.pthread_sigmask(_signal.SIG_BLOCK, [_TERM]):
            self._forking_threads.add(_thread.get_ident())

    def _unblock(self) -> None:
        if _thread.get_ident() in self._forking_threads:
            self._forking_threads.remove(_thread.get_ident())
            _signal.pthread_sigmask(_signal.SIG_UNBLOCK, [_TERM])

    def _leave_child(self) -> None:
        """Let the signal end a forked child at once. An exception would run its parent's `finally` blocks twice."""
        self._active = self._received = False
        self._uninstall()
        self._unblock()


def _awaited_child(frame: FrameType | None) -> Any:
    """Return the Popen for which `subprocess.run` or `subprocess.call` waits in this stack, or None."""
    while frame:
        if frame.f_globals.get("__name__") == "subprocess" and frame.f_code.co_name in ("run", "call"):
            return next((value for value in frame.f_locals.values() if hasattr(value, "communicate")), None)
        frame = frame.f_back
    return None


def _delay_kill(child: Any, seconds: float) -> None:
    """Let the child handle its own SIGTERM first. `subprocess` kills it at any exception."""
    kill = child.kill

    def wait_and_kill() -> None:
        import contextlib

        if child.stdin and child.stdin.closed:
            # `communicate` would try to flush it.
            child.stdin = None
        with contextlib.suppress(Exception):
            # Unlike `wait`, this keeps the child's pipes from filling up.
            child.communicate(timeout=seconds)
        kill()

    child.kill = wait_and_kill


def _die() -> NoReturn:
    _signal.signal(_TERM, _signal.SIG_DFL)
    _signal.pthread_sigmask(_signal.SIG_UNBLOCK, [_TERM])
    _signal.raise_signal(_TERM)
    os._exit(128 + _TERM)


stop_handler = StopHandler()
