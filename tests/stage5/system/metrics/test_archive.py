"""The metrics of the archive."""

import threading

import pytest
from prometheus_client import CollectorRegistry
from redis import Redis

from common.clock import SystemClock
from common.domain.errors import Unavailable
from common.store.tasks import TaskStore
from dts_tools.lab.until import until
from stage5_ops.history.archive.parts import Part
from stage5_ops.system.metrics import archive
from stage5_ops.system.metrics.archive import ArchiveMonitor

pytestmark = pytest.mark.long


@pytest.fixture
def store(redis: Redis) -> TaskStore:
    return TaskStore(redis)


def test_a_part_that_fails_or_hangs_is_down_and_delays_no_other_metric(
    store: TaskStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse() -> None:
        raise Unavailable("it is away")

    own, back = CollectorRegistry(), threading.Event()
    monkeypatch.setattr(archive, "ANSWER_WITHIN", 0.05)
    parts = [Part("database", "PostgreSQL", None, back.wait), Part("files", "S3", None, refuse)]
    monitor = ArchiveMonitor(own, store, parts, SystemClock())
    store.redis.set(store.keys.archive_id, "some")
    store.redis.zadd(f"{store.keys.namespace}archive:queue", {"a": 1, "b": 2})

    def up() -> list[float | None]:
        monitor.step()
        return [own.get_sample_value("dts_archive_up", {"part": part.name}) for part in parts]

    def whys() -> list[str]:
        return [part["why"] for part in monitor.latest()["parts"]]

    # A refusal that comes late counts as no answer until then.
    until(lambda: up() == [0, 0] and whys() == ["no answer", "it is away"])
    assert own.get_sample_value("dts_archive_waiting") == monitor.latest()["waiting"] == 2
    back.set()
    until(lambda: up() == [1, 0])
