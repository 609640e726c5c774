"""Draws a run as text, with a column for each process and server and a line for each message."""

from collections.abc import Callable, Collection, Sequence
from typing import TYPE_CHECKING

from dts_tools.output.lanes import Lanes

if TYPE_CHECKING:
    from dts_simulation.cluster import TraceEvent

WIDTH = 8
"""The minimum width of a column, in characters."""
SHOWN = frozenset(
    {
        *(
            "submit",
            "submit_all",
            "cancel",
            "retry",
            "assign",
            "dispatched",
            "start",
            "begun",
            "report",
            "requeue",
            "claim",
            "exchange",
            "report_and_start",
            "fire",
        ),
        *("evict", "LPUSH", "run_schedule", "put_schedule", "schedule"),
    }
)
"""Messages that change tasks. Others are only shown if something went wrong with them."""
ARRIVED = ("", "arrives late", "repeated", "overtaken")


class SequenceDiagram:
    """Draws each event with which it is called. With `tasks`, it only shows messages that contain one of these ids."""

    def __init__(self, names: Sequence[str], draw: Callable[[str], None], tasks: Collection[str] = ()) -> None:
        self._lanes, self._draw, self._tasks = Lanes(names, WIDTH), draw, tasks

    def head(self) -> None:
        """Draw the names of the columns."""
        self._draw(" " * 9 + self._lanes.head.rstrip())

    def __call__(self, event: TraceEvent) -> None:
        """Draw one event."""
        at, source, target, what, fate, about = event
        if target and not (fate or what in SHOWN):
            return
        if target and self._tasks and not any(task in repr(about) for task in self._tasks):
            return
        self._draw(f"{self.row(at, source, target, fate)}  {what}{f' ({fate})' if fate else ''}".rstrip())

    def row(self, at: float, source: str, target: str, fate: str, busy: Collection[str] = ()) -> str:
        """Return the time and the arrow of an event. The columns in `busy` get a thick line."""
        return f"{at:8.3f} " + self._lanes.row(source, target, dashed=bool(fate), arrives=fate in ARRIVED, busy=busy)
