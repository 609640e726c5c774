"""StrictResponse: an HTTP answer that is final, and whose cuts are noticed."""

from email.errors import MissingHeaderBodySeparatorDefect
from http.client import HTTPResponse, RemoteDisconnected, parse_headers
from io import BufferedReader


class StrictResponse(HTTPResponse):
    """Raises ConnectionError where http.client would guess the end of an answer."""

    def begin(self) -> None:
        self.fp = _WholeLines(self.fp.detach())
        super().begin()
        # The parser drops all headers after an invalid one, and the length may be among them.
        if any(isinstance(defect, MissingHeaderBodySeparatorDefect) for defect in self.headers.defects):
            raise ConnectionError("the answer has an invalid header")
        if self.status in (204, 304):
            self.chunked = False
        elif not self.chunked:
            self._check_length()

    def _check_length(self) -> None:
        if self.getheader("Transfer-Encoding", "identity").lower() != "identity":
            raise ConnectionError("the answer has an unsupported Transfer-Encoding")
        lengths = set(self.headers.get_all("Content-Length", []))
        if len(lengths) > 1 or (lengths and self.length is None):
            raise ConnectionError("the answer has an invalid Content-Length")

    def _read_status(self) -> tuple[str, int, str]:
        """Skip all interim answers. http.client skips only 100, and takes 102 or 103 for the result."""
        while True:
            version, status, reason = super()._read_status()  # type: ignore[misc]
            if status >= 200:
                return version, status, reason
            if status == 101:
                raise ConnectionError("the server has switched to another protocol")
            parse_headers(self.fp)


class _WholeLines(BufferedReader):
    """http.client takes the end of the connection for the end of the headers, or of a chunk's size."""

    def readline(self, size: int | None = -1, /) -> bytes:
        line = super().readline(size)
        if not line.endswith(b"\n") and len(line) != size:
            raise RemoteDisconnected("the server closed the connection")
        return line
