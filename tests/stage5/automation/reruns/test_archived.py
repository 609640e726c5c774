"""The next morning, the old run is in the archive."""

from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from redis import Redis

from stage5_ops.base.agent_api.artifact_protocol import FileList
from stage5_ops.history.archive.moving.mover import Mover
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.reading.store import ArchivedStore
from stage5_ops.history.artifacts.manager.store import ArtifactStore
from tests.stage5.automation.reruns.conftest import Pipelines
from tests.stage5.automation.reruns.releases import WITH_ROLLBACK
from tests.stage5.history.archive.moving.world import HASH_LEAVES, STUB_LEAVES

pytestmark = pytest.mark.long


@pytest.mark.parametrize("keep", [HASH_LEAVES, STUB_LEAVES], ids=["stub", "row"])
def test_results_come_from_the_archive_and_outlast_the_old_run(
    keep: Any, redis: Redis, local_archive: Archive, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("tests.stage5.console.conftest.TaskStore", partial(ArchivedStore, archive=local_archive))
    office = Pipelines(redis, tmp_path)
    with closing(office.api):
        mover = Mover(office.store, local_archive, "m1", keep)
        office.flow("etl", {"extract": {}, "load": {"needs": ["extract"]}})
        old = office.start("etl")
        office.given(f"{old}.extract")
        office.given(f"{old}.load")
        artifacts = ArtifactStore(office.store)
        files = artifacts.task(f"{old}.extract")
        assert files
        objects = {files.object_name(1, "list"): FileList().model_dump_json().encode(), files.object_name(1, 0): b"csv"}
        local_archive.objects.put_many(objects)
        artifacts.note(files, 1, size=3, stored=0)
        early = office.again(old, "load")
        assert office.play(early) == []
        artifacts.note(files, 1, size=3, stored=3)
        redis.zadd(office.store.keys.delayed, {f"{early}.extract": 0})
        assert office.play(early) == ["load"]
        mover.settle()
        assert not redis.hexists(f"workflow:{old}", "spec")

        run = old
        for _ in range(2):
            run = office.again(run, "load")
            office.settle()
            local_archive.objects.delete(objects)
            assert office.given(f"{run}.load").outputs == {"extract": "./extract"}
            mover.settle()

        copy = artifacts.task(f"{run}.extract")
        assert copy
        assert artifacts.read(copy, 1, 0, 3) == b"csv"
        assert "the result of extract in etl#1 is gone" in office.why_not(old, "load")
        assert [run.get("fromStep") for run in office.get("jobs/etl/runs")["runs"]] == [True, True, True, False]


@pytest.mark.parametrize("keep", [HASH_LEAVES, STUB_LEAVES], ids=["stub", "row"])
def test_the_retry_of_an_archived_run_asks_before_it_repeats_a_step(
    keep: Any, redis: Redis, local_archive: Archive, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("tests.stage5.console.conftest.TaskStore", partial(ArchivedStore, archive=local_archive))
    office = Pipelines(redis, tmp_path)
    with closing(office.api):
        mover = Mover(office.store, local_archive, "m1", keep)
        run = office.ended(WITH_ROLLBACK, "verify")
        mover.settle()
        browser = office.browser("ann")
        assert 'id="retry"' in browser.get(f"/workflows/{run}").text
        assert not redis.hexists(f"workflow:{run}", "spec")

        assert "Of these, deploy had succeeded" in browser.post(f"/workflows/{run}/retry").text
        mover.settle()
        assert not redis.hexists(f"workflow:{run}", "spec")
        browser.post(f"/workflows/{run}/retry", confirmed="yes")
        assert office.now(f"{run}.deploy")["status"] == "PENDING"
