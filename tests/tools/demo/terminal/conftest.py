"""Runs the commands without settings from the environment, and with a separate folder for files."""

import contextlib
import os
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import psutil
import pytest

from common.executors.containment.processes import proc_file
from dts_tools.lab.cluster.teardown import discard
from dts_tools.lab.home import MARK, Home
from dts_tools.lab.processes import KILL, end, find, marked
from dts_tools.lab.until import until
from tests.support import forks

DTS = str(Path(sys.executable).parent / "dts")


@dataclass
class Dts:
    """`dts("look", "--once")` runs a command line to its end. Temporary files go to `tmp`."""

    tmp: Path
    home: Path
    more: dict[str, str] = field(default_factory=dict)

    def __call__(self, *args: str, **env: str) -> subprocess.CompletedProcess[str]:
        return forks.DTS.run(args, self.environment(**env), timeout=85)

    def start(self, *args: str, **env: str) -> subprocess.Popen[str]:
        """Start a command without waiting for it."""
        pipe = subprocess.PIPE
        return subprocess.Popen([DTS, *args], env=self.environment(**env), stdout=pipe, stderr=pipe, text=True)

    def environment(self, **env: str) -> dict[str, str]:
        kept = {
            name: value
            for name, value in os.environ.items()
            if not name.startswith(("DTS_", "LC_", "LANG")) and name not in ("NO_COLOR", "COLUMNS")
        }
        here = {"TMPDIR": str(self.tmp), "DTS_HOME": str(self.home), "LANG": "C.UTF-8"}
        return {**kept, **here, **self.more, **env}

    def processes(self) -> list[psutil.Process]:
        """Return all processes that use this folder: commands, servers, agents and tasks."""
        needle = os.fsencode(self.tmp.parent) + b"/"
        found = []
        for pid in psutil.pids():
            with contextlib.suppress(psutil.NoSuchProcess):
                if needle in proc_file(pid, "environ"):
                    found.append(psutil.Process(pid))
        return found

    def ports(self) -> list[int]:
        """Return the ports on which its processes listen."""
        found: list[int] = []
        for process in self.processes():
            with contextlib.suppress(psutil.Error):
                found += [one.laddr.port for one in process.net_connections() if one.status == psutil.CONN_LISTEN]
        return found

    def left_behind(self) -> list[str]:
        """Return files in the temporary folder and the home, and processes that are left."""
        homes = [self.home] if self.home.exists() else []
        return [str(path) for path in (*self.tmp.iterdir(), *homes)] + [str(process) for process in self.processes()]

    def leaves_nothing(self) -> None:
        """Wait until nothing is left. A failure names what is."""

        def gone() -> bool:
            left = self.left_behind()
            assert not left, [*left, *(folder for folder, _, _ in os.walk(self.tmp))]
            return True

        until(gone, what="everything to be removed")


@pytest.fixture
def dts(tmp_path: Path, binary_of: Callable[[str], Path]) -> Iterator[Dts]:
    binary_of("embedded")
    with place(tmp_path) as here:
        yield here


@pytest.fixture
def up(dts: Dts) -> Iterator[Dts]:
    """The same, with stage 1 running in its home, for tests that stop members."""
    with _running(dts):
        yield dts


@pytest.fixture(scope="module")
def running(tmp_path_factory: pytest.TempPathFactory, binary_of: Callable[[str], Path]) -> Iterator[Dts]:
    """The same, shared by all tests of a module, which only create tasks."""
    binary_of("embedded")
    with place(tmp_path_factory.mktemp("running")) as here, _running(here):
        yield here


@contextmanager
def place(parent: Path) -> Iterator[Dts]:
    """A folder for one `dts`. Processes that it leaves are ended."""
    tmp = parent / "tmp"
    tmp.mkdir(parents=True)
    dts = Dts(tmp, parent / "home")
    try:
        yield dts
    finally:
        # Only root can find an agent by its environment.
        for home in tmp.glob("dts-*/"):
            discard(home)
        end(filter(None, (find(process.pid) for process in dts.processes())), KILL)


@contextmanager
def _running(dts: Dts) -> Iterator[None]:
    started = dts("up", "1", "-d", DTS_SLOTS="2", DTS_LEASE="60")
    assert started.returncode == 0, started.stderr
    yield
    dts("down")
    end(marked(MARK, str(Home(dts.home).path)), KILL)
