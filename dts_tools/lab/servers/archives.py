"""Class archives: with them, ZooKeeper and Kafka start with a third less work.

When a server ends, Java can write the classes that it has loaded into a file, and map that file into memory when the
server starts again. It ignores files of another Java or of other jars.
"""

import os
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import islice
from pathlib import Path

from dts_tools.lab.home import ClusterMember
from dts_tools.lab.ports import free_ports
from dts_tools.lab.processes import spawn
from dts_tools.lab.profile import Profile
from dts_tools.lab.servers.java.runtime import find_java
from dts_tools.lab.servers.jvm import archive_of
from dts_tools.lab.servers.kinds import SERVERS
from dts_tools.lab.servers.server import ServerConfig
from dts_tools.lab.until import WaitTimeout, until

ENDS_WITHIN = 60.0


def missing(role: str, jars: Path) -> bool:
    """Return whether there is no archive for this server and this Java. Raises MissingServer."""
    return not archive_of(role, jars, find_java()).exists()


def write(role: str, jars: Path) -> bool:
    """Start a server and end it, to write its archive. Returns False if that did not work. Raises MissingServer."""
    archive = archive_of(role, jars, find_java())
    draft = archive.with_suffix(f".{os.getpid()}")
    try:
        with _server(role, jars, f"-XX:ArchiveClassesAtExit='{draft}'") as process:
            process.terminate()
            process.wait(ENDS_WITHIN)
        for old in jars.glob(f"{role}-*{archive.suffix}"):
            old.unlink()
        draft.rename(archive)
    except WaitTimeout, OSError, subprocess.TimeoutExpired:
        return False
    finally:
        draft.unlink(missing_ok=True)
    return True


@contextmanager
def _server(role: str, jars: Path, option: str) -> Iterator[subprocess.Popen[bytes]]:
    """For the block, a server runs with this option of Java."""
    server = SERVERS[role]
    member = ClusterMember(role, role, [], list(islice(free_ports(), server.ports)))
    options = " ".join(filter(None, (os.environ.get("JAVA_TOOL_OPTIONS"), option)))
    with tempfile.TemporaryDirectory(prefix="dts-archive-") as folder:
        site = ServerConfig(member, [member], Path(folder), Profile.REAL, jars)
        environ = {**os.environ, "JAVA_TOOL_OPTIONS": options}
        with spawn(server.command(site), environ, site.data, site.data / "output") as process:
            try:
                member.pid = process.pid
                # One that has ended, for example for lack of memory, is not waited for.
                until(
                    lambda: process.poll() is not None or server.answers(site), server.within, what=f"{role} to answer"
                )
                yield process
            finally:
                process.kill()
