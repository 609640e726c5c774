"""Launchers: small scripts that give the clients their usual names."""

import os
import shlex
import shutil
import sys
import sysconfig
from pathlib import Path

from dts_tools.lab.clients.java_tools import TOOLS

NAMES = (*TOOLS, "redis-cli", "curl")
HEADER = "#!/bin/sh\n# Written by `dts infra install`.\n"


def launcher_folder(jars: Path) -> Path:
    """Return the folder for programs of this virtual environment. Without a writable one, return a folder in `jars`."""
    scripts = Path(sysconfig.get_path("scripts"))
    if sys.prefix != sys.base_prefix and os.access(scripts, os.W_OK):
        return scripts
    return jars / "bin"


def write_launchers(folder: Path) -> list[str]:
    """Write a launcher for each client that this machine lacks, and return their names. Raises OSError."""
    folder.mkdir(parents=True, exist_ok=True)
    written = []
    for name in NAMES:
        file = folder / name
        is_foreign = os.path.lexists(file) and not _is_launcher(file)
        if is_foreign or find_original(name):
            continue
        draft = folder / f".{name}.{os.getpid()}"
        draft.write_text(f'{HEADER}exec {shlex.quote(sys.executable)} -P -m dts_tools.lab.clients {name} "$@"\n')
        draft.chmod(0o755)
        draft.replace(file)
        written.append(name)
    return written


def find_original(name: str) -> str | None:
    """Return the first program of this name on PATH that is not a launcher."""
    for folder in os.get_exec_path():
        found = shutil.which(name, path=folder)
        if found and not _is_launcher(Path(found)):
            return found
    return None


def _is_launcher(file: Path) -> bool:
    try:
        with file.open("rb") as content:
            return content.read(len(HEADER)) == HEADER.encode()
    except OSError:
        return False
