"""Runs `dts server` as a user would, for tests and benchmarks."""

import os
import pwd
import re
import subprocess
import sys
from collections.abc import Mapping
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path
from typing import Self
from urllib.parse import urlsplit

import psutil

from common.domain.errors import BadSetting
from common.process.environment import without_settings
from common.transports.redis.client import connect
from dts_client import Client
from dts_tools.lab.until import until
from stage5_ops.server.addresses import Address
from stage5_ops.server.children import die_with
from stage5_ops.server.data_directory import DataDirectory

PROGRAM = Path(sys.executable).with_name("dts")
QUICK = {"DTS_LEASE": "3", "DTS_SESSION": "3", "DTS_JOINED_LEASE": "3"}
"""After a kill, the next start waits this long for the leases of the last one."""
OWN_USER = pwd.getpwuid(os.geteuid()).pw_name
AS_OWN_USER = {"DTS_TASK_USER": OWN_USER, "DTS_USERS": OWN_USER}
"""Lets tasks use the test's folders and its Python, also if the tests run as root."""


class ServerProcess:
    """A server with its data in `data`. Its log and its user's login are in `home`."""

    def __init__(self, home: Path, data: Path | None = None, env: Mapping[str, str] | None = None) -> None:
        home.mkdir(parents=True, exist_ok=True)
        self.home, self.data = home, data or home / "data"
        self.env = without_settings(os.environ) | {"XDG_CONFIG_HOME": str(home), **AS_OWN_USER, **(env or {})}
        self.env["PATH"] = f"{PROGRAM.parent}:{self.env['PATH']}"
        self.process: subprocess.Popen[bytes] | None = None
        self.url = ""
        self.wrapper: list[str] = []
        """A command that ends by executing its arguments."""
        self._port = ExitStack()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        if self.process and self.process.poll() is None:
            self.kill()
        self._port.close()

    def launch(self, *options: str) -> None:
        with (self.home / "log").open("wb") as log, (self.home / "errors").open("wb") as errors:
            self.process = subprocess.Popen(
                [*self.wrapper, PROGRAM, "server", "--data", self.data, "--listen", "127.0.0.1:0", *options],
                env=self.env,
                cwd=self.home,
                stdout=log,
                stderr=errors,
                preexec_fn=partial(die_with, os.getpid()),  # noqa: PLW1509
            )

    def start(self, *options: str) -> Self:
        self.launch(*options)
        return self.wait_until_ready()

    def wait_until_ready(self) -> Self:
        def ready() -> re.Match[str] | None:
            if self.process and self.process.poll() is not None:
                raise RuntimeError(f"the server has ended:\n{self.log}{self.errors}")
            return re.search(r"ready: the console is at (\S+),", self.log)

        self.url = until(ready, within=60)[1]
        return self

    def refused(self, *options: str, code: int = 2) -> str:
        """Start it, and return the error with which it ends."""
        self.launch(*options)
        assert self.process
        assert self.process.wait(60) == code, self.log + self.errors
        return self.errors

    def stop(self) -> int:
        assert self.process
        self.process.terminate()
        code = self.process.wait(90)
        self._keep_port()
        return code

    def kill(self) -> list[psutil.Process]:
        """Kill only the main process, and wait until all that it had started have ended. Returns those."""
        assert self.process
        descendants = self.descendants()
        self.process.kill()
        self.process.wait()
        until(lambda: not any(map(runs, descendants)), what="the end of all parts")
        self._keep_port()
        return descendants

    def _keep_port(self) -> None:
        """The next start needs the same port. Don't let Linux give it to another test meanwhile."""
        self._port.close()
        with suppress(BadSetting):
            Address.parse(urlsplit(self.url).netloc).reserve(self._port)

    def descendants(self) -> list[psutil.Process]:
        assert self.process
        return psutil.Process(self.process.pid).children(recursive=True)

    def names(self) -> list[str]:
        """Return the names of all its processes in `ps -e`."""
        names = []
        for process in self.descendants():
            with suppress(psutil.NoSuchProcess):
                names.append(process.name())
        return names

    def part(self, name: str) -> psutil.Process:
        """Wait for the process with this name in `ps -e`."""

        def find() -> psutil.Process | None:
            with suppress(psutil.NoSuchProcess):
                return next((one for one in self.descendants() if one.name() == name and runs(one)), None)
            return None

        return until(find, what=name)

    def client(self) -> Client:
        return Client(self.url, self.token)

    def run(self, *words: str | Path, given: str = "") -> subprocess.CompletedProcess[str]:
        """Run `dts` as the server's user."""
        return subprocess.run(
            [PROGRAM, *words], env=self.env, cwd=self.home, input=given, capture_output=True, text=True, check=False
        )

    def is_stub(self, task_id: str) -> bool:
        """Return whether a task has left the running server's store for the archive."""
        with DataDirectory(self.data).store() as settings, connect(settings.redis_url) as redis:
            return bool(redis.hget(f"task:{task_id}", "stub"))

    @property
    def token(self) -> str:
        return (self.data / "admin-token").read_text().strip()

    @property
    def log(self) -> str:
        return (self.home / "log").read_text()

    @property
    def errors(self) -> str:
        return (self.home / "errors").read_text()


def runs(process: psutil.Process) -> bool:
    try:
        return process.is_running() and process.status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False
