"""Draws what a student's programs did before a mistake. Internal."""

import textwrap
from collections.abc import Iterator, Sequence

from dts_tools.course.trace import CHECK, KAFKA, REDIS, SHELL, ZOOKEEPER, Event
from dts_tools.output.console import one_line
from dts_tools.output.lanes import Lanes

NARROWEST = 24
"""The least width of the texts beside the arrows."""


def diagram(events: Sequence[Event], width: int, lost: str) -> Iterator[str]:
    """Yield the lines; none if no program has sent or run anything. `lost` is the remark for a lost answer."""
    if not any(event.source == SHELL or (event.target and event.source != CHECK) for event in events):
        return
    used = {name for event in events for name in (event.source, event.target) if name}
    first = [name for name in (CHECK, REDIS, ZOOKEEPER, KAFKA) if name in used]
    lanes = Lanes([*first, *sorted(used - {*first, SHELL}), *(used & {SHELL})], 4)
    room = max(NARROWEST, width - len(lanes.head) - 1)
    yield lanes.head.rstrip()
    for event in events:
        remarks = [f"{event.count} ×" if event.count > 1 else "", f"({lost})" if event.lost else ""]
        text = " ".join(filter(None, [*remarks, one_line(event.text)]))
        row = lanes.row(event.source, event.target, dashed=event.lost)
        for line in textwrap.wrap(
            text, room, subsequent_indent="  ", max_lines=2, placeholder=" …", break_on_hyphens=False
        ):
            yield f"{row} {line}"
            row = lanes.row()
