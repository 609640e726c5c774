"""A `World` on a real Redis."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from redis import Redis

from tests.stage5.system.runners.world import Visitor, World


@pytest.fixture
def world(redis: Redis, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[World]:
    # A stream without output then sends its second part at once.
    monkeypatch.setattr("stage4_api.api.more_routes.output.KEEPALIVE_EVERY", 0.0)
    made = World(redis, tmp_path)
    yield made
    made.app.stop()


@pytest.fixture
def runner(world: World) -> Visitor:
    return Visitor(world, "runner")
