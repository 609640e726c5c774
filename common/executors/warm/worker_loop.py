"""The event loop that the calls of a worker share, so that they can keep async connections."""

# ruff: noqa: TID252

from __future__ import annotations

import os
import sys

from .worker_checks import other_threads

TYPE_CHECKING = False
if TYPE_CHECKING:
    from asyncio import AbstractEventLoop, Task
    from collections.abc import Coroutine
    from concurrent.futures import ThreadPoolExecutor
    from typing import Any


class SharedLoop:
    """Loads nothing until a call uses asyncio."""

    def __init__(self) -> None:
        self._loop: AbstractEventLoop | None = None
        self._current: AbstractEventLoop | None = None
        """What `asyncio.get_event_loop` returns. A module may have set its own."""
        self.cancelled_tasks = False
        """Whether a call has left asyncio tasks. A kept connection may be broken without them."""

    def restore(self) -> None:
        """Make `asyncio.get_event_loop` work, also if an earlier call has closed its loop or used `asyncio.run`."""
        if "asyncio" in sys.modules:
            self._open_loop()

    def run(self, coroutine: Coroutine[Any, Any, Any]) -> Any:
        """Like `asyncio.run`, but the loop stays open, with the tasks that imports have started."""
        import asyncio
        from concurrent.futures import ThreadPoolExecutor

        if self._loop is None or self._loop.is_closed() or self._loop.is_running():
            current = self._open_loop()
            self._loop = asyncio.new_event_loop() if current.is_running() else current
        loop = self._loop
        asyncio.set_event_loop(loop)
        tasks, threads = asyncio.all_tasks(loop), other_threads()
        # Even a lookup of a host name starts a thread there, and no thread may outlive its call.
        pool = ThreadPoolExecutor(thread_name_prefix="asyncio")
        loop.set_default_executor(pool)
        try:
            return loop.run_until_complete(coroutine)
        finally:
            self._cancel_others(loop, tasks)
            if other_threads() - threads:
                _end_threads(loop, pool)
                self._cancel_others(loop, tasks)

    def _open_loop(self) -> AbstractEventLoop:
        import asyncio

        try:
            loop = asyncio.get_event_loop() if self._current else _first_loop()
        except RuntimeError:
            loop = None
        usable = (known for known in (loop, self._loop, self._current) if known and not known.is_closed())
        self._current = next(usable, None) or asyncio.new_event_loop()
        asyncio.set_event_loop(self._current)
        return self._current

    def _cancel_others(self, loop: AbstractEventLoop, kept: set[Task[Any]]) -> None:
        """Cancel leftover asyncio tasks. They would run during the next call,
        perhaps beside another attempt of their own.
        """
        import asyncio

        # One more turn closes the sockets and generators that the function has just dropped.
        loop.call_soon(loop.stop)
        loop.run_forever()
        if left := asyncio.all_tasks(loop) - kept:
            self.cancelled_tasks = True
            for task in left:
                task.cancel()
            loop.run_until_complete(asyncio.wait(left))


def _first_loop() -> AbstractEventLoop:
    """Return the loop that an import has set, or a new one. From Python 3.14 on, raises RuntimeError instead."""
    import asyncio
    import warnings

    if sys.version_info < (3, 12):
        # A forked child must not use its parent's loop. Later versions of Python ensure that.
        policy = asyncio.get_event_loop_policy
        os.register_at_fork(after_in_child=lambda: asyncio.set_event_loop_policy(type(policy())()))
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)
        return asyncio.get_event_loop()


def _end_threads(loop: AbstractEventLoop, pool: ThreadPoolExecutor) -> None:
    """Wait for the threads of the pool. The loop runs meanwhile, because they may wait for it."""
    from concurrent.futures import ThreadPoolExecutor

    loop.set_default_executor(ThreadPoolExecutor(thread_name_prefix="asyncio"))
    with ThreadPoolExecutor(1) as waiter:
        loop.run_until_complete(loop.run_in_executor(waiter, pool.shutdown))
