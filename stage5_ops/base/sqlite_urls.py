"""Converts between a SQLite file and its URL."""

from pathlib import Path
from urllib.parse import unquote

SQLITE = "sqlite:///"


def sqlite_url(file: Path) -> str:
    """Return DTS_ARCHIVE_URL for this file."""
    return SQLITE + str(file).replace("%", "%25").replace("?", "%3F")


def sqlite_file(url: str) -> Path | None:
    """Return the file in DTS_ARCHIVE_URL; None for a server."""
    return Path(unquote(url[len(SQLITE) :])).absolute() if url.lower().startswith(SQLITE) else None
