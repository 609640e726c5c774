"""Sends a task's output to the page's script, as server-sent events with pieces of decoded text."""

import logging
from collections.abc import Callable, Iterator
from typing import NotRequired, TypedDict

from common.domain.errors import DtsError
from common.domain.responses import LogPage
from stage4_api.api.handling.routes import encode_json
from stage4_api.api.more_routes.output import Position

log = logging.getLogger("dts.console")

PIECE = 512 * 1024
"""How many bytes of stored output are read at once."""
_LINE_FEEDS = (b"\n\0\0\0", b"\0\0\0\n", b"\n\0", b"\0\n")
"""A line feed in UTF-32 and UTF-16, in both byte orders."""


class Piece(TypedDict):
    """The output from `position` to `end`. Both count all bytes that the attempt has printed."""

    attempt: int
    position: int
    end: int
    text: str
    sizes: NotRequired[list[int]]
    """The size in bytes of each line that ends in this piece. It is left out if each character is one byte."""


def piece_of(attempt: int, page: LogPage) -> Piece:
    """Convert a page of `read_tail`."""
    piece = Piece(attempt=attempt, position=page.offset, end=page.next_offset, text=page.text)
    if len(page.text) != page.next_offset - page.offset:
        piece["sizes"] = _line_sizes(page.data, page.text.count("\n"))
    return piece


def as_piece(at: Position, page: LogPage) -> tuple[Position, Piece]:
    """Implements stage4_api.api.more_routes.output.Form."""
    return Position(at.attempt, page.next_offset, in_tail=True), piece_of(at.attempt, page)


def stored_events(read: Callable[[int], LogPage], attempt: int, position: int) -> Iterator[bytes]:
    """Yield the output that is stored now from `position` on, and then the event `end`. An error omits that event."""
    while True:
        try:
            page = read(position)
        except DtsError as error:
            log.debug("a log was sent only in part: %s", error)
            return
        if page.next_offset <= position:
            break
        yield b"data: " + encode_json(piece_of(attempt, page)) + b"\n\n"
        position = page.next_offset
        if page.complete or position == page.tail:
            break
    yield b"event: end\ndata: {}\n\n"


def _line_sizes(data: bytes, lines: int) -> list[int]:
    """Return the sizes of the `lines` finished lines in `data`, each with its line feed."""
    for feed in _LINE_FEEDS:
        if feed in data and len(sizes := _sizes_in_units(data, feed)) == lines:
            return sizes
    return [len(line) + 1 for line in data.split(b"\n")[:-1]]


def _sizes_in_units(data: bytes, feed: bytes) -> list[int]:
    """The bytes of a wide line feed also occur across two characters, so only aligned ones end a line."""
    sizes = []
    size = 0
    for part in data.split(feed)[:-1]:
        size += len(part) + len(feed)
        if size % len(feed) == 0:
            sizes.append(size)
            size = 0
    return sizes
