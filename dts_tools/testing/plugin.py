"""The fixture `dts_stage`. pytest loads this module by itself, in every project, so it imports little."""

from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from dts_tools.testing.stage import StageFactory


@pytest.fixture
def dts_stage() -> Iterator[StageFactory]:
    """Call it with the number of a stage. That stage then runs in this process, on fakeredis, until the test ends."""
    from dts_tools.testing.stage import StageFactory

    with StageFactory() as factory:
        yield factory
