"""A restored system does not repeat the days that the old one may have done since the backup."""

import json
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from common.clock import SystemClock
from common.domain.errors import AlreadyDone
from stage2_zk.scheduler.scans.schedules import ScheduleScan
from stage5_ops.automation.jobs.flows.followers import Followers
from stage5_ops.automation.open_work.rules.pieces import scheduled_piece
from stage5_ops.automation.open_work.updates import Updates
from tests.stage5.automation.jobs.random_runs.cluster import TERM
from tests.stage5.automation.open_work.nights import DAY, NIGHTLY, SAME_DAY, Nights
from tests.stage5.hosting.backup.helpers import dts
from tests.support.servers import RedisProcess


@pytest.mark.long
def test_days_since_the_backup_are_unknown_and_a_sync_catches_up(
    source: RedisProcess, target: RedisProcess, file: Path
) -> None:
    # The schedules are due twelve hours from now, so no night begins during the test.
    night = (datetime.now(UTC) - timedelta(hours=12)).replace(minute=0)
    first, second = (f"{night - timedelta(days):%F}" for days in (1, 0))
    backup_at = f"{night - timedelta(days=1, hours=1):%FT%H:%M}:00"
    old = Nights(source.client())
    for name, params in (("pay", DAY), ("sync", {})):
        old.nightly(name, params=params, schedule=NIGHTLY | {"cron": f"0 {night.hour} * * *"})
        old.redis.hset(f"schedule:{name}", mapping={"last": f"{backup_at}Z", "next": f"{first}T{night:%H}:00:00Z"})
        old.redis.zadd(old.keys.schedules, {name: 0})
    rule = Updates(old.store).rule("pay")
    mark = scheduled_piece(rule, rule.schedules[0], (night - timedelta(days=1)).timestamp())
    old.redis.hset("work:pay", "marks", json.dumps({mark.series: mark.document()}))
    old.follower("bill", "sync", {}, params=DAY)
    old.follower("receipt", "pay", SAME_DAY, params=DAY)
    dts("backup", file, "--redis-url", source.url)
    dts("restore", file, "--redis-url", target.url)
    new = Nights(target.client())
    new.redis.hset("restore:hold", "backupAt", f"{backup_at}.000Z")

    printed = dts("server", "resume", "--redis-url", target.url)

    assert f"pay: {first}, {second}" in printed
    assert "dts retry --open --also unknown" in printed
    assert new.undone() == [f"{job_id} {day} unknown" for job_id in ("pay", "receipt") for day in (first, second)]
    assert new.owed() == []

    ScheduleScan(new.store, TERM, SystemClock()).step()
    assert new.ready() == [f"sync.{night:%Y%m%dT%H}0000Z"]
    new.finish_all()
    Followers(new.store, "manager-1").step()
    assert new.ready() == []
    assert new.undone()[0].startswith("bill ")
    assert new.undone()[0].endswith(" unknown")

    paid = new.operations.open_work("pay", all_reasons=True)["jobs"][0]["work"][0]
    new.operations.close_work("pay", [paid["workId"]], "the old server did it", "ann")
    assert f"receipt {first} unknown" in new.undone()
    with pytest.raises(AlreadyDone, match="may have been done by the old server"):
        new.run("pay", day=second)
