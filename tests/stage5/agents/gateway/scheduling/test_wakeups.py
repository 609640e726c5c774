"""Wake-ups of joined agents."""

from redis import Redis

from common.store.keys import Keys
from stage5_ops.agents.gateway.scheduling.wakeup_store import Wakeups


def test_each_reader_gets_the_agents_that_were_woken_after_its_cursor(redis: Redis) -> None:
    wakeups = Wakeups(redis, Keys())
    empty, _ = wakeups.after("", 1)
    wakeups.wake(["early"])
    cursor, before = wakeups.after("", 1)
    wakeups.wake(["b", "a"])
    wakeups.wake(["a"])
    newest, rung = wakeups.after(cursor, 1)
    assert (before, rung) == ([], ["a", "b"])
    assert wakeups.after(empty, 0) == (newest, ["a", "b", "early"])
    assert wakeups.after(newest, 0.01) == (newest, [])
