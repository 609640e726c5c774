"""InterpreterManager: keeps one warm interpreter ready, with the modules that calls can share."""

import errno
import logging
import math
import threading
import time
from collections.abc import Iterable

from common.executors.warm.interpreter import (
    ForkedProcess,
    Interpreter,
    InterpreterGone,
    InterpreterSpec,
    UnshareableModule,
)

log = logging.getLogger("dts.executors")

LOAD_WITHIN = 120.0
"""Seconds in which the modules must be loaded."""
TRY_AGAIN = 60.0
"""Seconds after which a module whose import failed is tried again."""
_TRIES = 3


class InterpreterManager:
    """Starts warm interpreters, and replaces one that has died or whose modules have changed. Thread-safe.

    A new one starts without modules, so that no module can keep it from starting. Another one with all modules is made
    in the background, and takes over when it is ready. Until then, calls load their modules themselves.
    """

    def __init__(self, recipe: InterpreterSpec, preload: Iterable[str] = ()) -> None:
        self._recipe = recipe
        self._lock = threading.Lock()
        self._current: Interpreter | None = None
        self._library: set[str] = set()
        self._preload = self._shared = list(dict.fromkeys(preload))
        self._try_again_at = math.inf
        self._loading = self._closed = False

    def open(self) -> None:
        """Start to load the first modules. Returns at once."""
        with self._lock:
            self._load()

    def current(self) -> Interpreter:
        """Return an interpreter with no outdated module. Raises InterpreterGone or OSError if none can be started."""
        with self._lock:
            if self._current and self._current.changed():
                log.info("starting a new warm interpreter: a module has changed, or the old one has ended")
                self._current.retire()
                self._current = None
                self._try_again_at = 0.0
            if self._current is None:
                self._current = Interpreter(self._recipe)
                if unfit := self._current.unfit:
                    log.warning("each task starts a new %s. Its start can't be shared: %s", self._recipe.python, unfit)
                self._load()
            if time.monotonic() >= self._try_again_at:
                self._shared, self._try_again_at = self._preload, math.inf
                self._load()
            return self._current

    def fork(self, output: int, call: int, current: Interpreter | None = None) -> ForkedProcess:
        """Fork a process for a call from `current`, if necessary from a new interpreter.

        Raises OSError if the machine can't.
        """
        for _ in range(_TRIES):
            try:
                return (current or self.current()).fork(output, call)
            except InterpreterGone as error:
                log.info("a warm interpreter is replaced: %s", error)
                current = None
        raise OSError(errno.EAGAIN, f"{self._recipe.python} does not stay alive to run functions")

    def learn(self, modules: Iterable[str]) -> None:
        """Load these modules of the standard library for later calls."""
        with self._lock:
            self._library.update(modules)
            self._load()

    def close(self) -> None:
        """End the interpreter after its last process."""
        with self._lock:
            self._closed = True
            if self._current:
                self._current.retire()
                self._current = None

    def _load(self) -> None:
        """Start the thread that makes an interpreter with all modules, if necessary. Call it with the lock held."""
        if not self._loading and self._incomplete():
            self._loading = True
            threading.Thread(target=self._load_all, name="warm", daemon=True).start()

    def _incomplete(self) -> bool:
        known = self._current.modules if self._current else frozenset()
        return not self._closed and not known.issuperset([*self._library, *self._shared])

    def _load_all(self) -> None:
        while wanted := self._wanted():
            library, shared = wanted
            try:
                new = Interpreter(self._recipe, library, shared, LOAD_WITHIN)
            except (OSError, InterpreterGone) as error:
                self._give_up(library, shared, error)
                continue
            if new.unshared:
                self._leave_out(new.unshared, shared)
                new.kill()
                continue
            with self._lock:
                old, self._current = (new, None) if self._closed else (self._current, new)
            if old:
                old.retire()

    def _wanted(self) -> tuple[list[str], list[str]] | None:
        """Return the modules of the standard library and of DTS_PRELOAD, if the current interpreter lacks some."""
        with self._lock:
            self._loading = self._incomplete()
            # An import may seed `random`. That can only be seen if `random` was loaded before.
            library = self._library | {"random"} if self._shared else self._library
            return (sorted(library), list(self._shared)) if self._loading else None

    def _leave_out(self, unshared: UnshareableModule, shared: list[str]) -> None:
        # Later modules may need the variables that it sets.
        left_out = shared[shared.index(unshared.module) :] if unshared.sets_variables else [unshared.module]
        log.warning(
            "DTS_PRELOAD: each call imports %s itself. The import of %s can't be shared: %s",
            ", ".join(left_out),
            unshared.module,
            unshared.reason,
        )
        with self._lock:
            self._shared = [module for module in self._shared if module not in left_out]
            if unshared.failed:
                self._try_again_at = time.monotonic() + TRY_AGAIN

    def _give_up(self, library: list[str], shared: list[str], error: Exception) -> None:
        log.warning("each call imports %s itself: %s", ", ".join(shared or library), error)
        with self._lock:
            if shared:
                self._shared, self._try_again_at = [], time.monotonic() + TRY_AGAIN
            else:
                self._library.clear()
