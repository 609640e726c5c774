"""Each time of a job counts if a script in its `files` reads TASK_SCHEDULED_AT."""

import io

import pytest

from dts_client.bundle_format import Reader
from stage5_ops.automation.open_work.old_bundles import BundleSearch
from stage5_ops.automation.open_work.updates import Updates
from stage5_ops.history.bundles.scheduled_time import reads_time
from tests.stage5.automation.open_work.nights import MONDAY, Nights
from tests.stage5.history.artifacts.conftest import System
from tests.stage5.history.bundles.conftest import OLD, put_job
from tests.support.stored_bundles import packed

pytestmark = pytest.mark.long

EXPORT = packed({"a.txt": b"", "run.sh": b'./export --hour "$TASK_SCHEDULED_AT"', "z.txt": b"z"})
HOURLY = {"cron": "0 * * * *", "timezone": "UTC"}


@pytest.mark.parametrize("is_read", [True, False])
def test_an_hourly_job_lists_its_failed_hour_if_its_script_reads_the_time(system: System, is_read: bool) -> None:
    nights = Nights(system.redis)
    put_job(system, (EXPORT if is_read else OLD).upload(system.service), schedule=HOURLY)

    nights.finish(nights.fire("report", MONDAY, hour=2), ok=False)
    nights.finish(nights.fire("report", MONDAY, hour=3))

    assert [work["plannedAt"] for work in nights.open()] == ([f"{MONDAY}T02:00:00.000Z"] if is_read else [])


def test_a_task_manager_searches_the_bundles_of_an_older_version(system: System) -> None:
    assert system.archive
    OLD.upload(system.service)
    put_job(system, EXPORT.upload(system.service), schedule=HOURLY)
    system.redis.delete("bundles:searched", "bundles:timed")
    assert not Updates(system.store).rule("report").is_dated

    search = BundleSearch(system.store, system.archive.objects)
    while not search.step():
        pass

    assert Updates(system.store).rule("report").is_dated
    assert system.redis.smembers("bundles:searched") == {OLD.id, EXPORT.id}


def test_the_name_is_found_across_two_chunks() -> None:
    large = packed({"run.sh": b"#" * ((1 << 20) - 5) + b"TASK_SCHEDULED_AT"})
    assert reads_time(Reader(large.id, io.BytesIO(large.data)))
