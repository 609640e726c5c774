"""Refuses to run Linux-only features on other systems."""

import sys

from common.domain.errors import DtsError

SYSTEMS = {"darwin": "macOS", "win32": "Windows"}


class NeedsLinux(DtsError):
    """Something can't run on this operating system. The message names the ways to run Linux."""


def is_linux() -> bool:
    """Return whether this is Linux, which includes containers and WSL 2."""
    return sys.platform == "linux"


def require_linux(what: str, instead: str = "") -> None:
    """Raise NeedsLinux on other systems. `instead` is a sentence on what works there."""
    if not is_linux():
        raise NeedsLinux(
            f"{what} needs Linux, and this is {SYSTEMS.get(sys.platform, sys.platform)}. Run it in the dev container "
            f"or in a Linux VM: `dts docs install#platforms` shows how. {instead}".rstrip()
        )
