"""Homes and processes that are removed after each test, without settings from the environment."""

import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.home import MARK, Home
from dts_tools.lab.processes import KILL, end, marked, spawn
from tests.conftest import BinaryOf
from tests.support.servers import REAL
from tests.tools.lab.members import SLEEPERS, Run, settled


@pytest.fixture(autouse=True)
def _no_settings_from_outside(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in [name for name in os.environ if name.startswith("DTS_")]:
        monkeypatch.delenv(name)


@pytest.fixture
def home(tmp_path: Path) -> Iterator[Path]:
    """A home whose cluster is stopped after the test."""
    path = tmp_path / "home"
    yield path
    end(marked(MARK, str(Home(path).path)), KILL)


@pytest.fixture
def run(tmp_path: Path) -> Iterator[Run]:
    """Starts a command that writes to `log`, with additional environment variables. It is ended after the test."""
    children: list[subprocess.Popen[bytes]] = []

    def start(*argv: str, **env: str) -> subprocess.Popen[bytes]:
        children.append(spawn(argv, {**os.environ, **env}, tmp_path, tmp_path / "log"))
        return children[-1]

    yield start
    for child in children:
        child.kill()
        child.wait()


@pytest.fixture(params=["embedded", REAL])
def profile(request: pytest.FixtureRequest, binary_of: BinaryOf) -> str:
    binary_of(request.param)
    return str(request.param)


@pytest.fixture
def embedded(binary_of: BinaryOf) -> str:
    binary_of("embedded")
    return "embedded"


@pytest.fixture
def sleepers(home: Path) -> Iterator[Cluster]:
    """A stage with two members and no server."""
    cluster = settled(Cluster.up(home, SLEEPERS))
    yield cluster
    cluster.down()
