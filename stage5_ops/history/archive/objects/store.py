"""The interface of an object store."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Protocol

CHUNK = 1024 * 1024
"""The size of the pieces that `stream` yields."""


@dataclass(frozen=True, slots=True)
class ObjectInfo:
    """An object in a list."""

    name: str
    size: int
    modified: float
    """Seconds since 1970."""


class ObjectStore(Protocol):
    """Bytes by name. Threads may share it. All methods block, and raise Unready, a kind of Unavailable.

    Names come from `names.py`; others raise ValueError. A prefix is empty or ends with a slash.
    """

    place: str
    """The folder or bucket, for messages. It contains no secret."""

    def put(self, name: str, data: bytes) -> None:
        """Store or replace an object. It is durable when this returns, and readers never see a part of it."""
        ...

    def put_many(self, objects: Mapping[str, bytes]) -> None:
        """Like `put`, for several at once. After an error, some of them may be stored."""
        ...

    def put_stream(self, name: str, chunks: Iterable[bytes]) -> int:
        """Like `put`, for large objects. Returns the size. An error from `chunks` is raised, and nothing is stored."""
        ...

    def get(self, name: str, start: int = 0, end: int | None = None) -> bytes:
        """Return the bytes [start:end], which are fewer if the object ends before. Raises MissingObject."""
        ...

    def stream(self, name: str) -> Iterator[bytes]:
        """Return an object in pieces. Raises MissingObject at once, before the first piece is asked for."""
        ...

    def size(self, name: str) -> int:
        """Return an object's size. Raises MissingObject."""
        ...

    def delete(self, names: Iterable[str]) -> None:
        """Delete those of the objects that exist."""
        ...

    def delete_prefix(self, prefix: str) -> None:
        """Delete all objects with this prefix, which must not be empty."""
        ...

    def list(self, prefix: str = "") -> Iterator[ObjectInfo]:
        """Yield the objects with this prefix, in no particular order."""
        ...

    def check(self) -> None:
        """Write, read, list and delete a small object, to see that the store works."""
        ...

    def close(self) -> None: ...
