"""A `History` on a real Redis."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from redis import Redis

from tests.stage5.history.archive.reading.history import History


@pytest.fixture(autouse=True)
def _no_cache_and_no_pause(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stage5_ops.console.caching_service.FRESH", {})
    monkeypatch.setattr("stage4_api.api.more_routes.output.KEEPALIVE_EVERY", 0.0)
    monkeypatch.setattr("stage4_api.api.more_routes.output.LATE", 0.0)


@pytest.fixture
def history(redis: Redis, tmp_path: Path) -> Iterator[History]:
    made = History(redis, tmp_path)
    yield made
    made.app.stop()
