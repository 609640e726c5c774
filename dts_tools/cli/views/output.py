"""Prints the output of a task: exact bytes in a pipe; on a terminal text, with colours and progress bars."""

import sys
from codecs import IncrementalDecoder, getincrementaldecoder

from common.domain.output import as_bytes
from common.text.terminal import TerminalFilter
from dts_client.text import encoding_of
from dts_tools.output.console import colour_wanted, on_terminal


class TaskOutput:
    """Writes parts of a log to stdout, without buffering. Raises BrokenPipeError if the reader closed the pipe.

    If `encoding` is set, the output is decoded from it and printed as UTF-8, also in a pipe. Otherwise a terminal
    decodes it from `usual`, the encoding that the task declares, or else by its byte order mark.
    """

    def __init__(self, *, raw: bool = False, encoding: str = "", usual: str = "") -> None:
        self._exact = (raw or not on_terminal()) and not encoding
        self._drawn = on_terminal() and not raw
        self._declared = encoding or usual
        self._decoder: IncrementalDecoder | None = None
        self._screen = TerminalFilter()
        self._open_line = self._styled = False
        self._left_open = False
        """Whether `end` left the last line without a line break, as it does in a pipe."""

    def write(self, piece: str | bytes) -> None:
        """Print one part."""
        self._write(as_bytes(piece) if isinstance(piece, str) else piece)

    def end(self) -> None:
        """End the output. On a terminal, also end an incomplete line and reset its colours."""
        self._write(b"", last=True)
        if self._drawn:
            self._print(("\x1b[0m" if self._styled else "") + ("\n" if self._open_line else ""))
        self._left_open = self._open_line and not self._drawn
        self._open_line = self._styled = False
        self._decoder = None

    def line(self, text: str) -> None:
        """Print text on a line of its own, after `end`. The task's encoding does not apply to it."""
        TaskOutput().write(("\n" if self._left_open else "") + text + "\n")

    def _write(self, data: bytes, *, last: bool = False) -> None:
        if self._exact:
            sys.stdout.flush()
            sys.stdout.buffer.write(data)
            sys.stdout.buffer.flush()
        else:
            text = self._decode(data, last=last)
            if self._drawn:
                text = self._screen.cleaned(text, colour=colour_wanted(sys.stdout), last=last)
                self._styled = self._styled or "\x1b" in text
            self._print(text)
        self._open_line = not data.endswith(b"\n") if data else self._open_line

    def _decode(self, data: bytes, *, last: bool) -> str:
        if self._decoder is None:
            if not data:
                return ""
            self._decoder = getincrementaldecoder(self._declared or encoding_of(data))("replace")
        return self._decoder.decode(data, last)

    def _print(self, text: str) -> None:
        sys.stdout.flush()
        sys.stdout.buffer.write(text.encode(sys.stdout.encoding if self._drawn else "utf-8", "replace"))
        sys.stdout.buffer.flush()
