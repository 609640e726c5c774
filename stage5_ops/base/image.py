"""What differs in the container image of dts: where the data is, and how people follow advice.

There, people type commands and change the owners of folders on the container's host.
"""

import os
import re
import socket
import sys
from contextlib import suppress
from pathlib import Path

VOLUME = Path("/var/lib/dts")
USER = 10001
SERVER_NAME = "dts-server"
"""The name of a server whose container has no host name of its own. compose.server.yaml uses it, too."""
RUN_AGENT = (
    "docker run -d --restart unless-stopped --stop-timeout 86400 -e DTS_SLOTS=4 -v dts-agent:/var/lib/dts dts:local"
)
"""Runs the command that follows it in a new container, with a volume for an agent."""


def in_image() -> bool:
    """Return whether this is the dts of the image, also with another entry point or an empty environment."""
    return Path(sys.prefix, "bin/dts-entrypoint").exists()


def container_id() -> str:
    """Return the host name if Docker or podman has made it up, otherwise ''. Each new container gets another one."""
    name = socket.gethostname()
    return name if in_image() and re.fullmatch(r"[0-9a-f]{12}", name) else ""


def is_in_anonymous_volume(path: Path) -> bool:
    """Return whether a path is in a volume that was made because -v is missing. The next container gets a new one."""
    sources = {}
    with suppress(OSError):
        for line in Path("/proc/self/mountinfo").read_text(errors="replace").splitlines():
            source, mount_point = line.split()[3:5]
            sources[Path(mount_point)] = source
    nearest = next((sources[folder] for folder in (path, *path.parents) if folder in sources), "")
    return bool(re.search(r"/[0-9a-f]{64}/_data$", nearest))


def on_host(command: str, container: str = "") -> str:
    """Return what a person types to run `command` where this process runs, or in another `container`."""
    return f"docker exec {container or container_id() or 'CONTAINER'} {command}" if in_image() else command


def mount_advice(error: OSError) -> str:
    """Return a sentence to append to the message about a path that can't be used; '' unless a mount may be why."""
    if not (in_image() and isinstance(error, PermissionError)):
        return ""
    advice = f". If it is mounted, run `sudo chown {os.geteuid()} PATH` on the host, with the path that you gave to -v"
    return advice if os.geteuid() == USER else f"{advice}. With a named volume, leave out --user"


def owner_advice(owner: int) -> str:
    """Return what to do in the image about a data directory of another user."""
    if os.geteuid() == 0 or owner == USER:
        return f"Give Docker the option --user {owner}"
    return f"Run `sudo chown -R {os.geteuid()} PATH` on the host, with the path that you gave to -v"
