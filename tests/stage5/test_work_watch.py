"""Services of a task-manager rest until one of their keys appears."""

import pytest
from fakeredis import FakeRedis, FakeServer

from common.domain.errors import Unavailable
from common.process.service import UNTIL_WOKEN
from common.store.keys import Keys
from common.store.tasks import TaskStore
from stage5_ops.agents.unreachable.services import EVERY, UnreachableScan
from stage5_ops.base.work_watch import WorkWatch


def test_a_service_rests_until_it_has_work_or_redis_is_away() -> None:
    server = FakeServer()
    store = TaskStore(FakeRedis(server=server, decode_responses=True), Keys())
    scan = UnreachableScan(store)
    watch = WorkWatch(store.redis, [scan])
    watch.step()
    assert (scan.wakeup.is_set(), scan.step()) == (False, UNTIL_WOKEN)

    store.redis.zadd(store.keys.unreachable, {"deleted-task": 1})
    watch.step()
    assert (scan.wakeup.is_set(), scan.step()) == (True, EVERY)

    scan.wakeup.clear()
    watch.step()
    assert scan.may_rest
    server.connected = False
    with pytest.raises(Unavailable):
        watch.step()
    assert (scan.wakeup.is_set(), scan.may_rest) == (True, False)
