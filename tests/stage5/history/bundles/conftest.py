"""A store with an archive, and time that passes for its bundles."""

import json
from collections.abc import Callable
from typing import Any

import pytest

from common.features.upgrades.versions import STAGE_5_FEATURES
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.operations import StoreJobs
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.store.binding import bind
from stage5_ops.history.bundles.cleanup import GRACE_PERIOD, BundleCleanup
from stage5_ops.history.bundles.operations import Bundles, read_file
from tests.stage5.history.artifacts.conftest import MakeSystem, System, make_system
from tests.support.stored_bundles import packed

__all__ = ["make_system"]

OLD, NEW = packed({"run.sh": b"echo old"}), packed({"run.sh": b"echo new"})


@pytest.fixture
def system(make_system: MakeSystem, local_archive: Archive) -> System:
    return bound(make_system(local_archive))


def bound(system: System) -> System:
    system.redis.sadd(system.store.keys.used_features, *STAGE_5_FEATURES)
    if system.archive:
        bind(system.redis, system.store.keys, system.archive)
    return system


def put_job(system: System, files: str, **fields: Any) -> None:
    job = Job.parse_document(json.dumps({"files": files, "task": {"content": "sh run.sh"}, **fields}).encode())
    StoreJobs.on(system.service).put_job("report", job, "test")


def pass_a_day(system: System) -> None:
    for key in ("bundles:used", "bundles:trash"):
        for member, _score in system.redis.zscan_iter(key):
            system.redis.zincrby(key, -1000 * GRACE_PERIOD - 1, member)


def clean(system: System, days: int = 0, meanwhile: Callable[[], object] = lambda: None) -> None:
    """Run a round of the clean-up now, and after each of so many days."""
    assert system.archive
    for day in range(days + 1):
        if day:
            pass_a_day(system)
        cleanup = BundleCleanup(system.store, system.archive)
        while not cleanup.step():
            meanwhile()


def failed_run(system: System, bundle_id: str) -> None:
    agent = system.agent("db1")
    assert agent.end(agent.running("a", files=bundle_id), status="FAILED", reason="EXIT_CODE") == "OK"


def script(system: System, bundle_id: str) -> bytes | None:
    found = read_file(Bundles.on(system.service), bundle_id, "run.sh")
    return b"".join(found[1]) if found else None


def objects(system: System) -> list[str]:
    assert system.archive
    return [found.name for prefix in ("bundles/", "uploads/") for found in system.archive.objects.list(prefix)]
