"""A restore finishes between the check and the first write of another one."""

from pathlib import Path

import pytest
from redis import Redis

from common.domain.status import Answer
from common.store.tasks import TaskStore
from stage5_ops.hosting.backup.errors import TargetInUse
from stage5_ops.hosting.backup.file import open_backup
from stage5_ops.hosting.backup.restoring import Restore
from stage5_ops.hosting.backup.store.hold import HoldControl
from tests.stage5.hosting.backup.helpers import driver_on, dts
from tests.support.servers import SharedDatabase


def test_the_slower_restore_is_refused(
    redis_at: SharedDatabase, redis: Redis, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    driver_on(redis).submit()
    dts("backup", tmp_path / "backup", "--redis-url", redis_at.url)
    redis.flushdb()
    begin_restore = HoldControl.begin_restore

    def after_another(control: HoldControl, restore_id: str, created_at: str) -> Answer:
        begin_restore(control, "faster", created_at)
        control.end_restore("faster", led=True)
        return begin_restore(control, restore_id, created_at)

    monkeypatch.setattr(HoldControl, "begin_restore", after_another)
    with open_backup(tmp_path / "backup", lambda _: None) as backup, pytest.raises(TargetInUse, match="just now"):
        Restore(backup, TaskStore(redis), redis_at.client, lambda _: None).begin("it")
