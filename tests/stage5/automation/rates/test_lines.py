"""How tasks wait for a rate, and in which order they are woken."""

from typing import Any

import pytest

from common.domain.status import Status
from common.store.assign import Deferral, WakeRequest
from dts_tools.doctor.stalled_work import StalledWorkCheck
from stage5_ops.hosting.backup.selection import KeySelection
from tests.stage5.automation.rates.paced import Paced
from tests.support.store_invariants import snapshot

pytestmark = pytest.mark.long

BANK = {"bank": "10/s"}
HOURLY = {"mail": "1/h"}


def test_a_backlog_leaves_the_queue_in_bulk_and_holds_nothing(paced: Paced) -> None:
    first, *_ = paced.submit(150, rates=HOURLY, limits={"db": 2})
    (other,) = paced.submit(limits={"db": 2})
    assigned = [attempt.task_id for _ in range(3) for attempt in paced.offer()]
    assert assigned == [first, other]
    assert paced.store.counts()[Status.PENDING] == 149


def test_a_backlog_that_has_waited_for_an_agent_also_moves_in_bulk(paced: Paced) -> None:
    backlog = paced.submit(60, rates=HOURLY)
    _, (line,) = paced.store.park([Deferral(task_id, "", requirements_digest="d") for task_id in backlog], "leader", 1)
    paced.store.wake([WakeRequest(line, 25)], "leader", 1)
    assert paced.after(0) == backlog[:1]
    assert paced.redis.zcard("parked:rates:1/h:mail") == 59


def test_a_long_wait_writes_nothing_and_is_no_finding(paced: Paced) -> None:
    paced.submit(3, rates=HOURLY)
    paced.run(1)
    before = snapshot(paced.redis)
    assert paced.after(3000) == []
    assert paced.store.restore_queue_entries("leader") == (0, 2)
    assert snapshot(paced.redis) == before
    check = StalledWorkCheck(paced.redis, paced.store.keys, [], [])
    assert not check.look()
    paced.now += 700
    assert len(check.look()) == 1, "nobody has woken the line"


def test_only_an_urgent_task_overtakes_the_line(paced: Paced) -> None:
    _, *waiting = paced.submit(3, rates=BANK)
    paced.after(0)
    paced.now += 0.11
    usual = paced.submit(rates=BANK)
    assert paced.offer() == [], "although the rate is free"
    urgent = paced.submit(2, rates=BANK, priority=9)
    assert paced.run(1) == urgent + waiting + usual


def test_priorities_count_however_old_the_backlog_is(paced: Paced) -> None:
    slow = {"bank": "1/m"}
    assert paced.submit(rates=slow) == paced.after(0)
    (low,) = paced.submit(rates=slow, priority=3)
    assert paced.after(0) == []
    backlog = paced.submit(10, rates=slow)
    started = paced.run(400)
    (high,) = paced.submit(rates=slow, priority=5)
    (urgent,) = paced.submit(rates=slow, priority=9)
    assert started == backlog[:6]
    assert paced.run(420) == [urgent, high, *backlog[6:], low]


def test_a_woken_task_has_its_usual_turn_in_the_queue(paced: Paced) -> None:
    paced.submit(rates=HOURLY)
    paced.after(0)
    (low,) = paced.submit(rates=HOURLY, priority=0)
    turn = paced.redis.zscore(paced.store.keys.pending, low)
    paced.after(0)
    paced.now += 3601
    paced.scan.step()
    assert paced.redis.zscore(paced.store.keys.pending, low) == turn


@pytest.mark.parametrize(("usual", "same"), [("60/m", "1/s"), ("1/s", "60/m"), ("7200/h", "2/s")])
def test_equal_rates_in_other_units_keep_their_order(paced: Paced, usual: str, same: str) -> None:
    _, *waiting = paced.submit(3, rates={"bank": usual})
    paced.after(0)
    last = paced.submit(rates={"bank": same})
    urgent = paced.submit(rates={"bank": same}, priority=9)
    assert paced.run(5) == urgent + waiting + last


def test_an_urgent_task_of_a_large_run_goes_first(paced: Paced) -> None:
    paced.submit(3, rates=BANK)
    paced.after(0)
    (urgent,) = paced.submit(rates=BANK, priority=9)
    paced.redis.zincrby(paced.store.keys.pending, 5e13, urgent)  # Its lane.
    assert paced.run(0.15) == [urgent]


def test_a_new_task_starts_at_once_after_a_backlog_is_cancelled(paced: Paced) -> None:
    backlog = paced.submit(30, rates=HOURLY)
    assert len(paced.assign()) == 1
    paced.store.cancel(backlog, "ann")
    assert paced.redis.keys("*rates*") == []
    assert paced.submit(rates=HOURLY) == paced.after(0)


@pytest.mark.parametrize("obstacle", [{"rates": BANK | HOURLY}, {"limits": {"db": 1}}])
def test_blocked_tasks_spend_nothing_and_do_not_stall_their_line(paced: Paced, obstacle: dict[str, Any]) -> None:
    paced.submit(rates=BANK)
    paced.submit(60, **{"rates": BANK} | obstacle)
    free = paced.submit(3, rates=BANK)
    paced.after(0)
    assert paced.submit(name="long", rates=HOURLY, limits={"db": 1}) == paced.after(0)
    assert paced.run(0.8) == free


def test_tasks_that_have_lost_their_agent_do_not_stall_their_line(paced: Paced) -> None:
    _, *unplaceable, last = paced.submit(60, rates=BANK)
    paced.after(0)
    for task_id in unplaceable:
        paced.redis.hset(paced.store.keys.task(task_id), "labels", '{"gpu":"yes"}')
    assert paced.run(0.6) == [last]


@pytest.mark.parametrize("count", [1, 5, 120])
def test_tasks_that_wait_for_their_rate_pass_a_free_place_on(paced: Paced, count: int) -> None:
    (holder,) = paced.submit(name="long", limits={"db": 1})
    paced.submit(count, rates=HOURLY, limits={"db": 1})
    other = paced.submit(limits={"db": 1})
    paced.submit(rates=HOURLY)
    assert len(paced.after(0)) == 2
    paced.end(paced.task(holder))
    assert paced.after(0) == other


def test_keys_of_customers_share_an_overall_rate(paced: Paced) -> None:
    for customer in "abcdef":
        paced.submit(6, rates={**BANK, customer: "2/s"})
    assert len(paced.run(2)) == 20
    assert len(paced.run(5)) == 16


def test_a_task_that_misses_its_deadline_leaves_the_line(paced: Paced) -> None:
    paced.submit(2, rates=HOURLY, start_within=5)
    paced.run(6)
    assert paced.store.expire("leader")[0] == 1
    assert not paced.redis.exists(paced.store.keys.rate_wait_queues)


@pytest.mark.parametrize("key", ["parking:rates", "parked:rates:10/s:bank"])
def test_the_tasks_of_a_lost_line_start(paced: Paced, key: str) -> None:
    _, *waiting = paced.submit(3, rates=BANK)
    paced.after(0)
    assert paced.redis.delete(key)
    paced.store.restore_queue_entries("leader")
    assert paced.run(1) == waiting


def test_a_backup_has_all_keys_of_rates(paced: Paced) -> None:
    paced.submit(3, rates=BANK)
    paced.after(0)
    paced.now += 1
    paced.assign()
    selection = KeySelection(paced.store.keys)
    names = [str(name) for name in paced.redis.keys("*rates*")]
    assert [selection.is_ours(name) and selection.is_data(name) for name in names] == [True] * 5
