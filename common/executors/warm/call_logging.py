"""Makes the records of `logging` reach the log of their call, without importing that module."""

# ruff: noqa: SLF001, TID252

from __future__ import annotations

import sys
from importlib.machinery import PathFinder, SourceFileLoader

from .loading import VARIABLES, is_installed

TYPE_CHECKING = False
if TYPE_CHECKING:
    from importlib.machinery import ModuleSpec
    from typing import Any

_INFO, _WARNING = 20, 30


class InfoLogging:
    """Shows the application's INFO records wherever Python shows warnings by default.

    It adds no handler and sets no logger's level: `basicConfig` would then do nothing, and other set-ups would print
    lines twice. Libraries stay at WARNING, because some log URLs with credentials at INFO.
    """

    def __init__(self) -> None:
        self.function = ""
        """The name of the function that is called. Without one, `logging` behaves as usual."""
        self._root_has_level = False
        self._implicit_handlers: list[object] = []

    def install(self) -> None:
        """Adapt `logging` now if it is loaded, and otherwise at its import."""
        if "logging" in sys.modules:
            self._adapt(sys.modules["logging"])
        else:
            sys.meta_path.insert(0, self)

    def stop_watching_imports(self) -> None:
        # A new list, because another thread may be iterating over the old one.
        sys.meta_path = [finder for finder in sys.meta_path if finder is not self]

    def find_spec(self, name: str, _path: object = None, _target: object = None) -> ModuleSpec | None:
        """Python calls this for each import."""
        spec = PathFinder.find_spec(name) if name == "logging" else None
        if spec is None or not isinstance(spec.loader, SourceFileLoader):
            return None
        execute = spec.loader.exec_module

        def execute_and_adapt(module: Any) -> None:
            execute(module)
            self.stop_watching_imports()
            self._adapt(module)

        vars(spec.loader)["exec_module"] = execute_and_adapt
        return spec

    def _adapt(self, logging: Any) -> None:
        if not getattr(logging, "lastResort", None):
            # For example, the application has a module of this name.
            return
        is_enabled, configure = logging.Logger.isEnabledFor, logging.basicConfig

        def is_enabled_for(logger: Any, level: int) -> bool:
            return is_enabled(logger, level) or (
                level >= _INFO
                and level > logger.manager.disable
                and self._is_default(logger)
                and self._is_own_code(sys._getframe())
            )

        def set_root_level(root: Any, level: int | str) -> None:
            self._root_has_level = True
            logging.Logger.setLevel(root, level)

        def basic_config(**options: Any) -> None:
            configure(**options)
            # Functions like `logging.info` call it by themselves.
            self._implicit_handlers += logging.root.handlers if sys._getframe(1).f_globals is vars(logging) else []

        # With their old names they can still be pickled, for example as the initializer of a pool.
        basic_config.__module__, basic_config.__qualname__ = "logging", "basicConfig"
        set_root_level.__name__, is_enabled_for.__name__ = "setLevel", "isEnabledFor"
        logging.Logger.isEnabledFor, logging.RootLogger.setLevel = is_enabled_for, set_root_level
        logging.basicConfig = basic_config
        logging.lastResort.setLevel(_INFO)
        logging.lastResort.addFilter(lambda record: record.levelno >= _WARNING or self._is_own_code(_log_frame()))

    def _is_default(self, logger: Any) -> bool:
        """Return whether the application has set neither a level nor a handler on this logger and its parents."""
        if logger.disabled or self._root_has_level:
            return False
        implicit = [*self._implicit_handlers, getattr(sys.modules.get("flask.logging"), "default_handler", None)]
        while logger:
            if logger.level != (0 if logger.parent else _WARNING) or not logger.propagate:
                return False
            if any(handler not in implicit for handler in logger.handlers):
                return False
            logger = logger.parent
        return True

    def _is_own_code(self, frame: Any) -> bool:
        """Return whether the code that logs is in the function's package, or outside the installed packages."""
        # The async methods of structlog log in another thread, and keep their caller in this variable.
        if caller := getattr(sys.modules.get("structlog.contextvars"), "_ASYNC_CALLING_STACK", None):
            frame = caller.get(frame)
        while frame and f"{frame.f_globals.get('__name__')}.".startswith((__name__, "logging.", "structlog.")):
            frame = frame.f_back
        if not (frame and self.function):
            return False
        name = self.function
        if name == "dts_client.django:run":
            name = VARIABLES.get(b"TASK_NAME", b"").decode(errors="replace")
        package = str(frame.f_globals.get("__name__")).partition(".")[0]
        return name.startswith((f"{package}.", f"{package}:")) or not is_installed(frame.f_code.co_filename)


info_logging = InfoLogging()


def _log_frame() -> Any:
    """Return the frame that has made the current record. Libraries like Sentry wrap the calls that follow it."""
    frame: Any = sys._getframe()
    while frame and (frame.f_code.co_name, frame.f_globals.get("__name__")) != ("_log", "logging"):
        frame = frame.f_back
    return frame or sys._getframe(1)


def flush_records() -> bool:
    """Write the records that wait in a QueueListener or a MemoryHandler. Returns whether it has replaced a thread."""
    handlers: Any = sys.modules.get("logging.handlers")
    if handlers is None:
        return False
    import contextlib

    owners: list[Any] = [
        getattr(vars(thread).get("_target"), "__self__", None) for thread in sys.modules["threading"].enumerate()
    ]
    listeners = [owner for owner in owners if isinstance(owner, handlers.QueueListener)]
    for listener in listeners:
        # The only way to wait for its last record with every kind of queue.
        with contextlib.suppress(Exception):
            listener.stop()
            listener.start()
    for reference in sys.modules["logging"]._handlerList[::-1]:
        if isinstance(handler := reference(), handlers.BufferingHandler):
            with contextlib.suppress(Exception):
                handler.flush()
    return bool(listeners)
