"""Open work in the archive, in backups, and at its limits."""

from functools import partial
from typing import Any

import pytest
from redis import Redis

from stage5_ops.automation.open_work.services import OpenWorkScan
from stage5_ops.history.archive.moving.mover import Mover
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.reading.store import ArchivedStore
from stage5_ops.hosting.backup.selection import KeySelection
from tests.stage5.automation.jobs.flows.stepped import ANN, workflow
from tests.stage5.automation.open_work.nights import DAY, MONDAY, NIGHTLY, TUESDAY, Nights
from tests.stage5.history.archive.moving.world import HASH_LEAVES, STUB_LEAVES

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
    names = list(map(str, nights.redis.keys("work*")))
    assert names
    assert [name for name in names if not (selection.is_ours(name) and selection.is_data(name))] == []


def test_a_job_keeps_a_bounded_number_of_records(nights: Nights) -> None:
    nights.nightly("pay", task={"content": './pay "${TASK_SCHEDULED_AT:?}"'}, schedule=NIGHTLY | {"cron": "0 * * * *"})
    nights.miss("pay", MONDAY, "2026-07-13")

    (row,) = nights.operations.open_work(all_reasons=True)["jobs"]

    assert (row["count"], row["dropped"], len(row["work"])) == (1000, 9, 10)


@pytest.mark.parametrize("policy", [HASH_LEAVES, STUB_LEAVES], ids=["stub", "row"])
def test_an_earlier_time_does_not_make_up_for_an_archived_failure(
    redis: Redis, local_archive: Archive, monkeypatch: Any, policy: Any
) -> None:
    monkeypatch.setattr("tests.stage5.console.conftest.TaskStore", partial(ArchivedStore, archive=local_archive))
    nights = Nights(redis)
    mover = Mover(nights.store, local_archive, "m1", policy)
    mover.settle()
    nights.nightly("pay", params=DAY, schedule=NIGHTLY | {"cron": "0 * * * *"})
    runs = []
    for hour in (1, 2, 3):
        runs.append(nights.fire("pay", MONDAY, hour=hour))
        nights.finish(runs[-1], ok=hour == 1)
    mover.settle()

    assert [nights.state(failed)["doneBy"] for failed in runs[1:]] == [None, None]
