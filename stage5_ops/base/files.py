"""Where state is stored, and how a file is replaced so that a crash leaves its old or its new content."""

import os
from pathlib import Path

PARTIAL = ".partial"


def write_private(path: Path, content: bytes) -> None:
    """Replace a file by one that only this user can read, and wait until it is on the disk. Raises OSError."""
    partial = path.with_name(f"{path.name}.{os.getpid()}{PARTIAL}")
    try:
        with os.fdopen(os.open(partial, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "wb") as file:
            file.write(content)
        sync(partial)
        partial.replace(path)
    finally:
        partial.unlink(missing_ok=True)
    sync(path.parent)


def sync(path: Path) -> None:
    """Wait until a file, or the names in a directory, are on the disk. Raises OSError."""
    handle = os.open(path, os.O_RDONLY)
    try:
        os.fsync(handle)
    finally:
        os.close(handle)


def state_directory(name: str) -> Path:
    """Return the directory with this name in the folder where this user's programs keep their state."""
    if os.geteuid() == 0:
        return Path("/var/lib", name)
    state = Path(os.environ.get("XDG_STATE_HOME", ""))
    # The XDG specification says to ignore relative paths.
    return (state if state.is_absolute() else Path.home() / ".local/state") / name


def config_directory() -> Path:
    """Return the directory with the settings of this user's services."""
    config = Path("/etc" if os.geteuid() == 0 else os.environ.get("XDG_CONFIG_HOME", ""))
    return (config if config.is_absolute() else Path.home() / ".config") / "dts"
