"""The paths of artifacts: relative, with slashes between folders, and safe in URLs, terminals and pages."""

import os
import re
from collections.abc import Iterable

from common.text.decoding import UNSAFE

LONGEST_PATH, LONGEST_NAME = 1024, 255
"""In bytes of UTF-8."""
_ESCAPED = re.compile(rf"{UNSAFE.pattern}|\\")


def escape_name(name: str) -> str:
    """Return the name under which a file is kept: `a%0Ab` for a name with a line feed.

    Bytes that are not UTF-8, control characters and backslashes are written as in a URL.
    """
    text = os.fsencode(name).decode(errors="surrogateescape")
    return _ESCAPED.sub(lambda found: "".join(f"%{byte:02X}" for byte in _bytes(found[0])), text)


def is_path(path: str) -> bool:
    """Return whether an artifact can have this path. Joined to a folder, such a path stays inside it."""
    names = path.split("/")
    return (
        not _ESCAPED.search(path)
        and len(path.encode()) <= LONGEST_PATH
        and all(name not in ("", ".", "..") and len(name.encode()) <= LONGEST_NAME for name in names)
    )


def fit_together(paths: Iterable[str]) -> bool:
    """Return whether all these files can be in one folder: none is there twice, or is also the folder of another."""
    ordered = sorted(path.split("/") for path in paths)
    return all(later[: len(earlier)] != earlier for earlier, later in zip(ordered, ordered[1:], strict=False))  # noqa: RUF007


def _bytes(character: str) -> bytes:
    return character.encode(errors="surrogateescape")
