"""Agents that are root, with each way to start a process."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from common.executors.containment.control_groups import ControlGroups
from common.executors.launch.compiled import compile_and_load
from common.executors.launch.launcher import Launcher
from tests.common.executors.conftest import groups  # noqa: F401
from tests.stage5.agents.users.agents import SYSTEM_PYTHON, Agent, open_folder


@pytest.fixture
def public() -> Iterator[Path]:
    with open_folder() as folder:
        yield folder


@pytest.fixture(
    params=[
        pytest.param("launcher", marks=pytest.mark.needs("control groups", "cc")),
        pytest.param("moved", marks=pytest.mark.needs("control groups")),
        "trees",
    ]
)
def agent(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Agent]:
    made: ControlGroups | None = None if request.param == "trees" else request.getfixturevalue("groups")
    if made:
        made.launcher = Launcher(compile_and_load().run) if request.param == "launcher" else None
    with Agent(tmp_path, made, python=SYSTEM_PYTHON) as started:
        yield started
