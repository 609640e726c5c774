"""A separate system for each test."""

import os
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from dts_tools.demo.engine.in_process import InProcessWorld
from dts_tools.demo.engine.scenario import Scenario
from dts_tools.demo.engine.worlds import IN_PROCESS, private_world
from dts_tools.lab.stages import StageSpec, stage

SHARING_A_PROCESS = {"DTS_LEASE": "5", "DTS_SESSION": "5"}
"""All roles wait for one lock of Python. On a busy machine, they would miss the short leases of a demo."""
LONG_LEASES = {"DTS_LEASE": "60", "DTS_SESSION": "60"}
"""For tests that wait for no lease to end."""


@pytest.fixture(autouse=True)
def _no_settings_from_outside(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in [name for name in os.environ if name.startswith("DTS_")]:
        monkeypatch.delenv(name)


@pytest.fixture
def spec() -> StageSpec:
    return stage("1")


@pytest.fixture
def scenario(spec: StageSpec) -> Scenario:
    assert spec.scenario
    return spec.scenario()


@pytest.fixture
def profile(request: pytest.FixtureRequest, binary_of: Callable[[str], Path]) -> str:
    """The profile by which a test is parametrized."""
    name = str(request.param)
    if name != IN_PROCESS:
        binary_of(name)
    return name


@pytest.fixture
def inside(spec: StageSpec, scenario: Scenario) -> Iterator[InProcessWorld]:
    """A system in this process, without servers, which is the fastest."""
    with private_world(spec, IN_PROCESS, {**scenario.settings, **LONG_LEASES}) as running:
        assert isinstance(running, InProcessWorld)
        yield running
