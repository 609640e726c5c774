"""A `History` on a real Redis."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from redis import Redis

from tests.archive.reading.history import History


@pytest.fixture(autouse=True)
def _patience(monkeypatch: pytest.MonkeyPatch) -> None:
    """On a busy machine, reads would otherwise give up."""
    for limit in ("WITHIN", "IN_TROUBLE"):
        monkeypatch.setattr(f"stage5_ops.console.caching_service.{limit}", 60.0)
    monkeypatch.setattr("stage5_ops.archive.reading.guard.WITHIN", 60.0)
    monkeypatch.setattr("stage5_ops.console.caching_service.FRESH", {})
    monkeypatch.setattr("stage4_api.api.output.KEEPALIVE_EVERY", 0.0)
    monkeypatch.setattr("stage4_api.api.output.LATE", 0.0)


@pytest.fixture
def history(redis: Redis, tmp_path: Path) -> Iterator[History]:
    made = History(redis, tmp_path)
    yield made
    made.app.stop()
