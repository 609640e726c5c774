"""PostgreSQL servers with options that the lab's server lacks: TLS, and a standby. They need no password."""

import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import psycopg

from dts_tools.lab.errors import MissingServer
from dts_tools.lab.ports import LOOPBACK, free_ports
from dts_tools.lab.servers.postgres import ADMIN, OPTIONS, _other_user, postgres_programs, postgres_url
from dts_tools.lab.until import until
from tests.support.certificates import CertificateFiles
from tests.support.needs import skip_or_fail


class Postgres:
    """One server, whose files are in `home`."""

    def __init__(self, home: Path) -> None:
        self.port = next(free_ports())
        self.url = postgres_url(self.port)
        self._home, self._data = home, home / "data"
        self._programs, self._user = postgres_programs(), _other_user(home)
        self._process: subprocess.Popen[bytes] | None = None

    def create(self) -> None:
        self._run("initdb", "--username", ADMIN, "--auth=trust", "--encoding=UTF8", "--locale=C", "--no-sync")

    def copy(self, primary: Postgres) -> None:
        self._run("pg_basebackup", "--dbname", primary.url, "--checkpoint=fast", "--no-sync")

    def follow(self, primary: Postgres) -> None:
        """Start as a standby of that server."""
        (self._data / "standby.signal").touch()
        self.start(f"primary_conninfo={primary.url}")

    def promote(self) -> None:
        self._run("pg_ctl", "promote", "--wait")

    def start_with_tls(self, files: CertificateFiles) -> None:
        for file, name in ((files.certificate, "server.crt"), (files.key, "server.key")):
            shutil.chown(shutil.copy(file, self._data / name), self._home.stat().st_uid)
        self.start("ssl=on")

    def start(self, *settings: str) -> None:
        options = [f"--{setting}" for setting in ("fsync=off", f"port={self.port}", *settings)]
        self._process = subprocess.Popen(self._command("postgres", *OPTIONS, *options), cwd="/")
        until(self._answers, within=120, what=f"PostgreSQL at {LOOPBACK}:{self.port}")

    def stop(self) -> None:
        """End all sessions. A primary first sends its last changes to its standby."""
        if self._process:
            self._process.send_signal(signal.SIGINT)
            self._process.wait(120)

    def _answers(self) -> bool:
        try:
            psycopg.connect(self.url).close()
        except psycopg.OperationalError:
            return False
        return True

    def _command(self, program: str, *arguments: str) -> list[str]:
        return [*self._user, os.fspath(self._programs / program), "-D", os.fspath(self._data), *arguments]

    def _run(self, program: str, *arguments: str) -> None:
        subprocess.run(self._command(program, *arguments), cwd="/", check=True)


@contextmanager
def own_postgres() -> Iterator[Postgres]:
    """Yield a server that has no data yet, and stop it afterwards. Skips or fails the test if PostgreSQL is missing."""
    with ExitStack() as cleanup:
        # The server may run as another user, who can't enter the folders of pytest.
        home = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
        try:
            server = Postgres(home)
        except MissingServer as error:
            skip_or_fail(error)
        cleanup.callback(server.stop)
        yield server
