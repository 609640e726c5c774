"""An archived run keeps its number."""

import pytest

from common.clock import SystemClock
from common.features.upgrades.versions import STAGE_5_FEATURES
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.starting import JobStarter, Start
from stage5_ops.automation.jobs.store import JobStore, Writer
from stage5_ops.base.runs import RunRef
from stage5_ops.history.archive.moving.archiver import Archiver
from stage5_ops.history.runs.reader import RunReader
from tests.stage5.history.archive.moving.world import STUB_LEAVES, World

pytestmark = pytest.mark.long

JOBS = {"db": {"task": {"content": "true"}}, "db.all": {"workflow": {"tasks": {"a": {"job": "db"}}}}}


@pytest.fixture
def runs(world: World) -> RunReader:
    world.plain.announce("manager m1", [*STAGE_5_FEATURES, "archive"], 600)
    for job_id, job in JOBS.items():
        JobStore(world.store).put(job_id, Job.of(job), Writer("ann"))
    return RunReader(world.store)


def archived_run(world: World, job_id: str, request_id: str = "") -> RunRef:
    run = RunRef.of(JobStarter(world.store).start(Start(job_id, {}, "ann", request_id)))
    world.plain.cancel([run.id, f"{run.id}.a"], "ann")
    world.settle(STUB_LEAVES)
    return run


def test_it_is_found_by_its_number_also_after_a_retry(world: World, runs: RunReader) -> None:
    run = archived_run(world, "db.all")
    step = RunRef("task", f"{run.id}.a")
    assert world.store.retry([step.id], "ann")[0].done
    world.plain.cancel([step.id], "ann")
    world.settle(STUB_LEAVES)
    assert not world.redis.keys(f"{world.keys.namespace}job:*:numbers")
    assert [runs.numbered("db.all", 1), runs.numbered("db", 1), runs.numbered("db", 2)] == [run, step, None]
    assert runs.newest(["db.all"], whole=False)[0][0].title == "db.all #1"


def test_its_number_does_not_lead_to_a_later_run_with_the_same_id(world: World, runs: RunReader) -> None:
    (run,) = {archived_run(world, "db", "tonight") for _ in range(2)}
    assert [runs.numbered("db", number) for number in (1, 2)] == [None, run]


def test_a_store_that_is_older_than_its_archive_repeats_no_number(world: World, runs: RunReader) -> None:
    archived_run(world, "db")
    archived_run(world, "db.all")
    world.redis.delete(f"{world.keys.namespace}jobs:numbers")
    Archiver(world.mover(), SystemClock()).step()
    run = archived_run(world, "db.all")
    assert (runs.numbered("db.all", 2), runs.numbered("db", 3)) == (run, RunRef("task", f"{run.id}.a"))
