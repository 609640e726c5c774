"""A bundle is deleted only when nothing names it."""

import json
import os
from dataclasses import replace
from functools import cache
from pathlib import Path

import pytest

from common.domain.errors import InvalidJob
from common.domain.task import Submission
from common.features.schedules.schedule import Schedule
from dts_tools.lab.until import until
from stage5_ops.automation.jobs.operations import StoreJobs
from stage5_ops.base.agent_api.artifact_protocol import PIECE
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.bundles.operations import Bundles
from tests.stage5.history.artifacts.conftest import MakeSystem, System
from tests.stage5.history.artifacts.test_archived import GONE, settle
from tests.stage5.history.bundles.conftest import (
    NEW,
    OLD,
    bound,
    clean,
    failed_run,
    objects,
    pass_a_day,
    put_job,
    script,
)
from tests.support.stored_bundles import packed


@pytest.mark.long
def test_each_revision_keeps_its_bundle_until_the_job_is_deleted(system: System) -> None:
    put_job(system, OLD.upload(system.service))
    put_job(system, NEW.upload(system.service))
    clean(system, days=3)
    assert (script(system, OLD.id), script(system, NEW.id)) == (b"echo old", b"echo new")
    StoreJobs.on(system.service).delete_job("report", "test")
    clean(system, days=2)
    assert (objects(system), system.redis.keys("bundles:*")) == ([], [])
    with pytest.raises(InvalidJob, match="the server has no bundle"):
        put_job(system, OLD.id)


@pytest.mark.long
def test_a_schedule_and_a_waiting_task_keep_theirs(system: System) -> None:
    workflow = {"tasks": {"a": {"content": "true", "files": OLD.upload(system.service)}}}
    system.service.put_schedule("s", Schedule.parse(json.dumps({"cron": "0 3 * * *", "workflow": workflow})), "test")
    system.store.submit(
        [Submission.of(content="true", files=NEW.upload(system.service), delay=9e5)], "test", system.ids
    )
    system.redis.zadd("tasks:all", {"spoilt": 1})
    system.redis.set("task:spoilt", "not a hash")
    unused = packed({"run.sh": b""}).upload(system.service)
    clean(system)
    assert script(system, unused) == b""
    clean(system, days=2)
    assert [script(system, bundle) for bundle in (OLD.id, NEW.id, unused)] == [b"echo old", b"echo new", None]


@pytest.mark.long
def test_a_run_keeps_its_bundle_on_its_way_to_the_archive_and_there(make_system: MakeSystem, archive: Archive) -> None:
    system = bound(make_system(archive))
    put_job(system, "")
    failed_run(system, OLD.upload(system.service))
    pass_a_day(system)
    clean(system, meanwhile=cache(lambda: settle(system, GONE)))
    assert not system.redis.exists("task:a")
    clean(system, days=2)
    assert script(system, OLD.id) == b"echo old"
    assert system.task("a").spec.tags == {}

    def expired() -> bool:
        settle(system, replace(GONE, archive=0.001))
        return not system.store.get("a")

    until(expired)
    clean(system, days=2)
    assert objects(system) == []


@pytest.mark.parametrize("step", ["upload", "definition"])
def test_an_apply_during_the_search_keeps_its_bundle(system: System, step: str) -> None:
    OLD.upload(system.service)
    # The search pauses at this task, after it has read all jobs.
    system.store.submit([Submission.of(content="true")], "test", system.ids)
    pass_a_day(system)
    clean(system, meanwhile=cache(lambda: OLD.upload(system.service) if step == "upload" else put_job(system, OLD.id)))
    assert script(system, OLD.id) == b"echo old"


@pytest.mark.long
def test_a_bundle_that_is_uploaded_again_survives_the_deletion_of_its_old_object(system: System) -> None:
    OLD.upload(system.service)
    clean(system, days=1)
    assert script(system, OLD.id) is None
    put_job(system, OLD.upload(system.service))
    clean(system, days=2)
    assert (script(system, OLD.id), len(objects(system))) == (b"echo old", 1)


@pytest.mark.long
@pytest.mark.parametrize("command", ["HSET restore:hold since then", "SET archive:id another"])
def test_nothing_is_deleted_on_hold_or_with_another_database(system: System, command: str) -> None:
    OLD.upload(system.service)
    system.redis.execute_command(*command.split())  # type: ignore[no-untyped-call]
    clean(system, days=2)
    assert script(system, OLD.id) == b"echo old"


@pytest.mark.long
def test_an_archived_run_can_be_retried_after_redis_was_lost(system: System) -> None:
    failed_run(system, OLD.upload(system.service))
    settle(system, GONE)
    system.redis.flushdb()
    settle(bound(system), GONE)
    clean(system, days=2)
    assert system.service.retry(["a"], "test")[0].done
    assert script(system, system.task("a").spec.files) == b"echo old"


@pytest.mark.long
def test_the_pieces_of_an_abandoned_upload_are_deleted(system: System, local_archive: Archive) -> None:
    Bundles.on(system.service).put_bundle_piece(OLD.id, OLD.sha256, 2 * PIECE, 0, bytes(PIECE))
    clean(system)
    (piece,) = objects(system)
    os.utime(Path(local_archive.objects.place, piece), (1, 1))
    clean(system)
    assert objects(system) == []
