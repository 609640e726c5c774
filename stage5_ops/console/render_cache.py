"""RenderCache: the content of open pages, rendered once for all who look at the same page."""

import threading
from collections import OrderedDict
from collections.abc import Callable, Hashable
from dataclasses import dataclass, field
from typing import Any

from common.clock import Clock

SPACING = 1.0
"""The shortest time between two renderings of a page whose mark changes, in seconds."""
KEPT = 200
"""How many pages to keep."""


@dataclass(slots=True)
class _RenderedPage:
    text: bytes = b""
    key: bytes = b""
    """The form key in the text."""
    shareable: bool = True
    mark: Hashable = None
    at: float = 0.0
    """When it was rendered, in seconds since 1970."""
    lock: threading.Lock = field(default_factory=threading.Lock)


class RenderCache:
    """Thread-safe. Live pages may depend on the rights, the chosen project and the language, but not on the user."""

    def __init__(self, clock: Clock) -> None:
        self._clock, self._lock = clock, threading.Lock()
        self._known: OrderedDict[Hashable, _RenderedPage] = OrderedDict()

    def latest(
        self,
        page: Hashable,
        mark: Hashable,
        key: bytes,
        render: Callable[[], bytes],
        since: float,
        *,
        shareable: Callable[[], bool] = lambda: True,
    ) -> tuple[bytes, Any]:
        """Return the content of a page with the form key of this session, and its mark. Blocks while it is rendered.

        `mark` is a value that changes with the content. If it has changed twice in a moment, the content is still the
        earlier one. The content is not older than `since`, in seconds since 1970. `shareable` is called after
        `render`; if it returns False, no other session gets that content.
        """
        with self._lock:
            sheet = self._known.setdefault(page, _RenderedPage())
            self._known.move_to_end(page)
            if len(self._known) > KEPT:
                self._known.popitem(last=False)
        with sheet.lock:
            now = self._clock.time()
            foreign = not sheet.shareable and sheet.key != key
            if foreign or sheet.at < since or (mark != sheet.mark and not 0 <= now - sheet.at < SPACING):
                sheet.text, sheet.key, sheet.mark, sheet.at = render(), key, mark, now
                sheet.shareable = shareable()
            return sheet.text.replace(sheet.key, key), sheet.mark
