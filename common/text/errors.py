"""The error for text in an unknown encoding. Import it from common.domain.errors."""

from dts_client.errors import Rejected


class BadText(Rejected):
    """A text is in an encoding that dts can't read. The message says where, and how to convert it."""

    def __init__(self, message: str = "", line: int | None = None) -> None:
        super().__init__(message)
        self.line = line
