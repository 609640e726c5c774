"""Open work in the archive, in backups, during an upgrade, and at its limits."""

from functools import partial
from typing import Any

import pytest
from redis import Redis

from stage5_ops.automation.gaps.services import OpenWorkScan
from stage5_ops.automation.open_work.model import MOST_OPEN
from stage5_ops.history.archive.moving.mover import Mover
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.reading.store import ArchivedStore
from stage5_ops.hosting.backup.selection import KeySelection
from tests.stage5.automation.jobs.flows.stepped import ANN, workflow
from tests.stage5.automation.open_work.nights import DAY, MONDAY, TUESDAY, Nights
from tests.stage5.console.sample_schedules import failed
from tests.stage5.history.archive.moving.world import HASH_LEAVES, STUB_LEAVES
from tests.support.migrations import migrate

pytestmark = pytest.mark.long


@pytest.mark.parametrize("policy", [HASH_LEAVES, STUB_LEAVES], ids=["stub", "row"])
def test_work_outlasts_its_runs(redis: Redis, local_archive: Archive, monkeypatch: Any, policy: Any) -> None:
    monkeypatch.setattr("tests.stage5.console.conftest.TaskStore", partial(ArchivedStore, archive=local_archive))
    nights = Nights(redis)
    mover = Mover(nights.store, local_archive, "m1", policy)
    mover.settle()
    nights.nightly("pay", params=DAY)
    nights.nightly("etl", params=DAY, workflow=workflow({"a": {}}))
    task = nights.fail("pay", MONDAY)
    flow = nights.fire("etl", MONDAY)
    nights.finish(f"{flow}.a", ok=False)
    mover.settle()
    assert not redis.hexists(f"workflow:{flow}", "spec")
    OpenWorkScan(nights.store).step()
    assert sorted(nights.owed()) == [f"etl {MONDAY}", f"pay {MONDAY}"]
    assert nights.state(f"{flow}.a")["open"]

    nights.service.retry_workflow(flow, ANN)
    nights.run("pay", day=MONDAY)
    nights.finish_all()
    mover.settle()

    assert nights.owed() == []
    assert nights.done_by(task) == "pay#2"


def test_a_backup_selects_all_its_keys(nights: Nights) -> None:
    nights.nightly("pay", params=DAY)
    nights.fail("pay", MONDAY)
    nights.finish(nights.fire("pay", TUESDAY))
    nights.run("pay")
    selection = KeySelection(nights.keys)
    names = map(str, nights.redis.keys("work*"))
    assert len([name for name in names if selection.is_ours(name) and selection.is_data(name)]) == 7


def end_like_an_old_process(nights: Nights, task_id: str, *, ok: bool, created_it: bool) -> None:
    attempt = nights.backend.run(task_id, "agent-1")
    nights.redis.hdel(nights.keys.task(task_id), "linked")
    if created_it:
        nights.redis.hdel(nights.keys.task(task_id), "work")
        nights.redis.delete("works:unfinished")
    nights.backend.ends(attempt, None if ok else failed(1, "no database"))


@pytest.mark.parametrize("created_it", [False, True])
def test_a_success_that_an_old_process_stores_counts_at_once(nights: Nights, created_it: bool) -> None:
    nights.nightly("pay", params=DAY)
    run = nights.fail("pay", MONDAY)
    end_like_an_old_process(nights, nights.run("pay", day=MONDAY), ok=True, created_it=created_it)
    assert nights.owed() == []
    assert nights.done_by(run) == "pay#2"
    migrate(nights.store)
    OpenWorkScan(nights.store).step()
    assert not nights.redis.exists("works:open", "works:unfinished")


def test_failures_from_before_the_upgrade_open_nothing(nights: Nights) -> None:
    nights.nightly("pay", params=DAY)
    end_like_an_old_process(nights, nights.fire("pay", MONDAY), ok=False, created_it=True)
    end_like_an_old_process(nights, nights.fire("pay", TUESDAY), ok=False, created_it=False)
    migrate(nights.store)
    assert nights.owed() == [f"pay {TUESDAY}"]


def test_a_job_keeps_a_bounded_number_of_records(nights: Nights) -> None:
    nights.nightly("pay", params=DAY)
    nights.fail("pay", MONDAY)
    (work,) = nights.open()
    record = str(nights.redis.hget("work:pay", f"open:{work['workId']}"))
    nights.redis.hset("work:pay", mapping={f"open:d{number}": record for number in range(1, MOST_OPEN)})
    nights.redis.zadd("work:pay:open", {f"d{number}": number for number in range(1, MOST_OPEN)})

    nights.fail("pay", TUESDAY)

    (row,) = nights.operations.open_work()["jobs"]
    assert (row["count"], row["dropped"], len(row["work"])) == (MOST_OPEN, 1, 10)
    nights.operations.close_work("pay", None, "too old", ANN)
    assert nights.redis.hlen("work:pay") == 402


@pytest.mark.parametrize("policy", [HASH_LEAVES, STUB_LEAVES], ids=["stub", "row"])
def test_an_earlier_time_does_not_make_up_for_an_archived_failure(
    redis: Redis, local_archive: Archive, monkeypatch: Any, policy: Any
) -> None:
    monkeypatch.setattr("tests.stage5.console.conftest.TaskStore", partial(ArchivedStore, archive=local_archive))
    nights = Nights(redis)
    mover = Mover(nights.store, local_archive, "m1", policy)
    mover.settle()
    nights.nightly("pay", params=DAY)
    runs = []
    for hour in (1, 2, 3):
        runs.append(nights.fire("pay", MONDAY, hour=hour))
        nights.finish(runs[-1], ok=hour == 1)
    mover.settle()

    assert [nights.state(failed)["doneBy"] for failed in runs[1:]] == [None, None]
