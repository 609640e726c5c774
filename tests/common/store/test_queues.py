"""The queues of ready and delayed tasks are rebuilt from the indexes if they are lost."""

from redis import Redis

from common.domain.result import Reason, failure
from common.domain.status import Answer, Status
from common.store import SCRIPT_BATCH_SIZE
from common.store.assign import Assignment
from common.store.tasks import TaskStore
from tests.support.task_driver import AGENT, BOOT, EPOCH, TaskDriver


def claimed(store: TaskStore, limit: int) -> list[str]:
    return [task.task_id for task in store.claim(AGENT, BOOT, limit) or []]


def test_the_oldest_tasks_are_claimed_first_up_to_the_limit(driver: TaskDriver) -> None:
    names = [driver.submit() for _ in range(5)]
    assert claimed(driver.store, 2) == names[:2]
    assert claimed(driver.store, 0) == []
    assert claimed(driver.store, 10) == names[2:]


def test_a_claim_never_returns_more_than_a_batch(driver: TaskDriver) -> None:
    for _ in range(SCRIPT_BATCH_SIZE + 1):
        driver.submit()
    assert len(claimed(driver.store, 10_000)) == SCRIPT_BATCH_SIZE


def test_two_agents_never_get_the_same_task(driver: TaskDriver) -> None:
    names = [driver.submit() for _ in range(3)]
    assert driver.leases.take("agent-2", "boot-7", 60, {})
    mine = claimed(driver.store, 2)
    theirs = [task.task_id for task in driver.store.claim("agent-2", "boot-7", 2) or []]
    assert sorted(mine + theirs) == names


def test_the_queue_is_rebuilt_from_the_pending_tasks(redis: Redis, driver: TaskDriver) -> None:
    ready = [driver.submit() for _ in range(3)]
    delayed = driver.reported(failure(Reason.EXIT_CODE, "no"), retries=1, retry_delay=1000)
    redis.delete("queue:pending", "bell:pending")
    assert driver.store.restore_queue_entries("scan") == (3, 4)
    assert driver.store.restore_queue_entries("scan") == (0, 4)
    assert redis.llen("bell:pending") == 1
    assert redis.zscore("queue:delayed", delayed)
    assert sorted(claimed(driver.store, 10)) == ready


def test_a_rebuild_checks_a_limited_number_at_a_time(redis: Redis, driver: TaskDriver) -> None:
    for _ in range(5):
        driver.submit()
    redis.delete("queue:pending")
    assert driver.store.restore_queue_entries("scan", first=3, limit=10) == (2, 2)
    assert driver.store.restore_queue_entries("scan", first=0, limit=2) == (2, 2)
    assert driver.store.restore_queue_entries("scan", first=5) == (0, 0)
    assert driver.store.restore_queue_entries("scan") == (1, 5)


def test_a_task_is_ready_after_its_delay_and_not_before(redis: Redis, driver: TaskDriver) -> None:
    names = [driver.reported(failure(Reason.EXIT_CODE, "no"), retries=1, retry_delay=1000) for _ in range(3)]
    assert driver.store.promote("scan") == 0
    assert claimed(driver.store, 10) == []
    redis.zadd("queue:delayed", dict.fromkeys(names[:2], 1))
    redis.delete("bell:pending")
    assert driver.store.promote("scan", limit=1) == 1
    assert driver.store.promote("scan") == 1
    assert redis.llen("bell:pending") == 1
    assert claimed(driver.store, 10) == names[:2]
    assert redis.zrange("queue:delayed", 0, -1) == [names[2]]


def test_a_cancelled_task_is_removed_from_its_queue(redis: Redis, driver: TaskDriver) -> None:
    delayed = driver.reported(failure(Reason.EXIT_CODE, "no"), retries=1, retry_delay=1000)
    ready = driver.submit()
    assert driver.store.cancel([delayed, ready], "tester") == [Answer.OK, Answer.OK]
    assert (redis.zcard("queue:delayed"), redis.zcard("queue:pending")) == (0, 0)


def test_the_wakeup_signal_has_at_most_one_element(redis: Redis, driver: TaskDriver) -> None:
    for _ in range(3):
        driver.submit()
    assert redis.llen("bell:pending") == 1
    redis.delete("bell:pending")
    driver.submit()
    assert redis.llen("bell:pending") == 1


def test_a_task_that_waits_for_its_retry_is_not_assigned(redis: Redis, driver: TaskDriver) -> None:
    delayed = driver.reported(failure(Reason.EXIT_CODE, "no"), retries=1, retry_delay=1000)
    assert driver.store.assign([Assignment(delayed, AGENT, BOOT)], "leader", EPOCH) == [(Answer.STALE_STATE, 1)]
    assert redis.zscore("queue:delayed", delayed)


def test_commands_of_an_older_term_are_refused(redis: Redis, driver: TaskDriver) -> None:
    first, second = driver.submit(), driver.submit()
    big = 2**52
    assert driver.store.assign([Assignment(first, AGENT, BOOT, why='{"strategy":"random"}')], "leader", big)[0][1] == 1
    assert driver.store.history(first)[-1]["epoch"] == big
    assert driver.store.history(first)[-1]["why"] == {"strategy": "random"}
    assert driver.store.assign([Assignment(second, AGENT, BOOT)], "old leader", big - 1) == [(Answer.FENCED, 0)]
    assert redis.get("scheduler:epoch") == str(big)


def test_an_id_without_a_task_is_removed_from_the_queue(redis: Redis, driver: TaskDriver) -> None:
    for name in ("gone", "text", "no-attempt"):
        driver.submit(task_id=name)
    whole = driver.submit()
    redis.delete("task:gone", "task:text", "task:gone:history", "task:text:history")
    redis.set("task:text", "somebody's")
    redis.hdel("task:no-attempt", "attempt")
    assert claimed(driver.store, 10) == [whole]
    assert driver.store.restore_queue_entries("scan") == (0, 0)
    redis.delete("task:text", "task:no-attempt", "task:no-attempt:history")
    redis.zrem("tasks:all", "gone", "text", "no-attempt")


def test_a_leader_finds_an_id_without_a_task_only_once(redis: Redis, driver: TaskDriver) -> None:
    driver.submit(task_id="gone")
    redis.delete("task:gone", "task:gone:history")
    redis.zrem("tasks:all", "gone")
    assert driver.store.assign([Assignment("gone", AGENT, BOOT)], "leader", EPOCH) == [(Answer.NOT_FOUND, 0)]
    assert redis.zcard("queue:pending") == 0
    assert driver.store.counts()[Status.PENDING] == 0
