"""Makes `logging` write a call's records before the call ends, as it does at the end of a process. Internal."""

# ruff: noqa: SLF001

from __future__ import annotations

import contextlib
import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any


def flush_records() -> bool:
    """Write the records that wait in a QueueListener or a MemoryHandler. Returns whether it has replaced a thread."""
    handlers: Any = sys.modules.get("logging.handlers")
    if handlers is None:
        return False
    owners: list[Any] = [
        getattr(vars(one).get("_target"), "__self__", None) for one in sys.modules["threading"].enumerate()
    ]
    listeners = [one for one in owners if isinstance(one, handlers.QueueListener)]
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
