"""A real PostgreSQL on a free port of loopback, which accepts only logins with a password.

Import the fixture `postgres` (one server for each file), or use `with Postgres() as postgres`.
"""

import os
import pwd
import secrets
import shutil
import signal
import socket
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any, Self

import pytest

from dts_tools.lab.errors import MissingServer
from dts_tools.lab.until import until
from stage5_ops.server.children import die_with
from tests.conftest import skip_or_fail

ADMIN = "postgres"
MISSING = "PostgreSQL is not installed; on Debian: apt install postgresql"


def programs() -> Path | None:
    """Return the folder of PostgreSQL's programs. Debian keeps it off the PATH."""
    if found := shutil.which("initdb"):
        return Path(found).resolve().parent
    installed = Path("/usr/lib/postgresql").glob("*/bin/initdb")
    return max((one.parent for one in installed), key=lambda folder: float(folder.parent.name), default=None)


class Postgres:
    """Entering starts the server; leaving stops it and deletes its data."""

    def __init__(self) -> None:
        found = programs()
        assert found, MISSING
        self.programs = found
        self.host, self.port, self.password = "127.0.0.1", 0, secrets.token_hex(16)
        self._stack = ExitStack()

    def __enter__(self) -> Self:
        with ExitStack() as stack:
            # Not below pytest's folder, which another user can't enter.
            home = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="dts-postgres-")))
            owner = _owner(home)
            (home / "password").write_text(self.password)
            (home / "password").chmod(0o644)
            options = ["--auth=scram-sha-256", "--pwfile=password", "--no-sync", "--no-locale", "--encoding=UTF8"]
            _run([self.programs / "initdb", "--username", ADMIN, *options, "data"], cwd=home, **owner)
            self._start(stack, home, owner)
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    def url(self, database: str = "postgres") -> str:
        """Return the address for the admin, with the password."""
        return f"postgresql://{ADMIN}:{self.password}@{self.host}:{self.port}/{database}"

    def run(self, program: str, *words: str | Path, given: str = "") -> str:
        """Run a client like `pg_restore` as the admin, and return its output."""
        login = {"PGHOST": self.host, "PGPORT": str(self.port), "PGUSER": ADMIN, "PGPASSWORD": self.password}
        return _run([self.programs / program, "--no-password", *words], env=login, input=given)

    def sql(self, statements: str, database: str = "postgres") -> str:
        """Run statements as the admin, and return the rows, with | between the columns."""
        return self.run("psql", "-XqAt", "--set=ON_ERROR_STOP=1", database, given=statements).strip()

    def _start(self, stack: ExitStack, home: Path, owner: dict[str, Any]) -> None:
        with socket.create_server((self.host, 0)) as free:
            self.port = free.getsockname()[1]
        with (home / "log").open("wb") as log:
            # -F: no fsync. -k '': no socket file.
            process = subprocess.Popen(
                [self.programs / "postgres", "-D", "data", "-h", self.host, "-p", str(self.port), "-k", "", "-F"],
                cwd=home,
                stdout=log,
                stderr=log,
                preexec_fn=partial(die_with, os.getpid()),  # noqa: PLW1509
                **owner,
            )
        stack.callback(process.wait, 60)
        stack.callback(process.send_signal, signal.SIGQUIT)

        def ready() -> bool:
            printed = (home / "log").read_text()
            if process.poll() is not None:
                raise RuntimeError(f"PostgreSQL has ended:\n{printed}")
            return "ready to accept connections" in printed

        until(ready, within=60, what="the start of PostgreSQL")


def _owner(home: Path) -> dict[str, Any]:
    """Give the folder to the server's user, and return the arguments of Popen for it. PostgreSQL refuses root."""
    if os.geteuid():
        return {}
    user = pwd.getpwnam("nobody")
    os.chown(home, user.pw_uid, user.pw_gid)
    return {"user": user.pw_uid, "group": user.pw_gid, "extra_groups": []}


def _run(command: list[str | Path], **options: Any) -> str:
    done = subprocess.run(command, capture_output=True, text=True, check=False, **options)
    assert done.returncode == 0, done.stdout + done.stderr
    return str(done.stdout)


@pytest.fixture(scope="module")
def postgres() -> Iterator[Postgres]:
    if not programs():
        skip_or_fail(MissingServer(MISSING))
    with Postgres() as started:
        yield started
