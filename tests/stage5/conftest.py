"""Fixtures of stage 5: the programs of Prometheus."""

from collections.abc import Callable
from pathlib import Path

import pytest

from dts_tools.lab.errors import MissingServer
from stage5_ops.monitoring.servers import find_program
from tests.support.needs import skip_or_fail

ProgramOf = Callable[[str], Path]


@pytest.fixture(scope="session")
def program_of() -> ProgramOf:
    """Returns the path of prometheus, promtool, alertmanager or amtool."""

    def find(name: str) -> Path:
        try:
            return find_program(name)
        except MissingServer as error:
            skip_or_fail(error)

    return find
