"""A private PostgreSQL for the archive. It accepts only logins with the password."""

import os
import pwd
import shlex
import shutil
import socket
import struct
from collections.abc import Sequence
from pathlib import Path

from common.process.linux import is_linux
from dts_tools.lab.errors import MissingServer
from dts_tools.lab.home import ClusterMember
from dts_tools.lab.ports import LOOPBACK
from dts_tools.lab.servers.server import ServerConfig

ADMIN = "postgres"
"""The name of the only user, and of its database."""
PASSWORD = "POSTGRES_PASSWORD"  # noqa: S105  a variable's name
DATA = "/proc/self/fd/9/data"
"""On Linux, the server gets its directory as an open file, because another user can't enter the cluster's home."""
INITDB = ("--username", ADMIN, "--auth=scram-sha-256", "--encoding=UTF8", "--no-sync")
OPTIONS = (
    *("-h", LOOPBACK, "-k", ""),
    # In the data directory, so that a killed server leaves nothing in /dev/shm.
    *("-c", "dynamic_shared_memory_type=mmap"),
)
SSL_REQUEST = struct.pack(">ii", 8, 80877103)


class PostgresServer:
    """PostgreSQL, as the machine has it. If this process is root, the server runs as another user."""

    role = "postgres"
    setting = "DTS_ARCHIVE_URL"
    ports = 1
    within = 120.0

    def command(self, site: ServerConfig) -> list[str]:
        programs, user = postgres_programs(), _other_user(site.data)
        # All users can read a command line, so the password is in a file.
        password = site.data / "password"
        password.touch(0o600)
        password.write_text(f"ALTER ROLE {ADMIN} PASSWORD '{site.password}';\n")
        # The lab knows that the last server has ended. PostgreSQL would take its zombie for a running one.
        (site.data / "data" / "postmaster.pid").unlink(missing_ok=True)
        server = [*user, str(programs / "postgres")]
        data, secret = (DATA, "/dev/fd/9/password") if is_linux() else (str(site.data / "data"), str(password))
        # With the locale C, trigram indexes would leave out Chinese. Not every macOS has C.UTF-8.
        locale = "C.UTF-8" if is_linux() else "en_US.UTF-8"
        create = [*user, str(programs / "initdb"), *INITDB, f"--locale={locale}", f"--pwfile={secret}", f"{data}.new"]
        done, draft = shlex.quote(data), shlex.quote(f"{data}.new")
        if user:
            shutil.chown(password, site.data.stat().st_uid)
        steps = [
            f"set -e; exec 9<{shlex.quote(str(site.data))}; cd /",
            # On macOS, PostgreSQL does not start without a valid locale in its environment.
            *(() if is_linux() else (f"export LC_ALL={locale}",)),
            f"[ -d {done} ] || {{ rm -rf {draft}; {shlex.join(create)} >/dev/null; mv {draft} {done}; }}",
            # Each cluster has a new password, also if it continues with earlier data.
            f"{shlex.join([*server, '--single', '-D', data, ADMIN])} <{shlex.quote(secret)} >/dev/null",
            f"exec {shlex.join([*server, '-D', data, '-p', str(site.member.port), *OPTIONS])}",
        ]
        return ["sh", "-c", "; ".join(steps)]

    def address(self, servers: Sequence[ClusterMember]) -> str:
        return postgres_url(servers[0].port)

    def answers(self, site: ServerConfig) -> bool:
        """Return whether this server has recovered its data, and starts a process for a new connection."""
        try:
            # https://www.postgresql.org/docs/current/storage-file-layout.html
            lines = (site.data / "data" / "postmaster.pid").read_text().splitlines()
            if lines[:1] != [str(site.member.pid)] or lines[-1].strip() != "ready":
                return False
            with socket.create_connection((LOOPBACK, site.member.port), timeout=0.5) as connection:
                connection.sendall(SSL_REQUEST)
                return connection.recv(1) == b"N"
        except OSError:
            return False


def postgres_url(port: int, password: str = "", database: str = ADMIN) -> str:
    """Return the URL for clients."""
    return f"postgresql://{ADMIN}{f':{password}' if password else ''}@{LOOPBACK}:{port}/{database}"


def postgres_programs() -> Path:
    """Return the folder of PostgreSQL's programs, which Debian keeps off the PATH. Raises MissingServer."""
    if found := shutil.which("initdb"):
        return Path(found).resolve().parent
    if installed := [initdb.parent for initdb in Path("/usr/lib/postgresql").glob("*/bin/initdb")]:
        return max(installed, key=lambda folder: float(folder.parent.name))
    install = "apt-get install postgresql, or" if is_linux() else "brew install postgresql@17, and"
    raise MissingServer(f"PostgreSQL is not installed: {install} put its initdb on PATH")


def _other_user(data: Path) -> list[str]:
    """PostgreSQL refuses root. Give its directory to another user, and return the words that run a program as it."""
    if os.geteuid():
        return []
    if not is_linux():
        raise MissingServer("PostgreSQL refuses to run as root: run dts without sudo")
    if not (setpriv := shutil.which("setpriv")):
        raise MissingServer("PostgreSQL refuses to run as root: apt-get install util-linux, or run dts as another user")
    try:
        user = pwd.getpwnam("postgres")
    except KeyError:
        user = pwd.getpwnam("nobody")
    os.chown(data, user.pw_uid, user.pw_gid)
    return [setpriv, f"--reuid={user.pw_uid}", f"--regid={user.pw_gid}", "--clear-groups"]
