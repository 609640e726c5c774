"""The links between runs outlast their move to the archive."""

from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from redis import Redis

from stage5_ops.automation.followers.operations import StoreFollowers
from stage5_ops.history.archive.moving.mover import Mover
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.reading.store import ArchivedStore
from tests.stage5.access.trust.office import PLAIN
from tests.stage5.automation.jobs.flows.nesting import Nesting
from tests.stage5.history.archive.moving.world import HASH_LEAVES, STUB_LEAVES

pytestmark = pytest.mark.long


def test_stubs_and_rows_have_the_same_links(
    redis: Redis, local_archive: Archive, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("tests.stage5.console.conftest.TaskStore", partial(ArchivedStore, archive=local_archive))
    office = Nesting(redis, tmp_path)

    def links() -> list[Any]:
        return [StoreFollowers(office.store).run_links(job, 1) for job in ("load", "mail", "tidy")]

    with closing(office.api):
        office.put("root", "jobs/load", task=PLAIN)
        office.flow("mail", {"send": {}}, after={"job": "load"})
        office.put("root", "jobs/alarm", task=PLAIN, after={"job": "mail", "when": "failure"})
        office.put("root", "jobs/tidy", task=PLAIN, after={"job": "mail"})
        office.finish(office.start("load"))
        office.finish(office.runs_of("mail")[0] + ".send")
        (last,) = office.runs_of("tidy")
        office.finish(last)
        before = links()
        assert [start["state"] for run in before for start in run["followers"]] == ["started", "unmatched", "started"]

        for keep in (HASH_LEAVES, STUB_LEAVES):
            Mover(office.store, local_archive, "m1", keep).settle()
            assert not redis.hexists(f"task:{last}", "content")
            assert links() == before
