"""What counts as a start, and how far apart starts are."""

from threading import Event

import pytest

from common.domain.result import Reason, failure
from common.domain.status import Answer, Status
from common.features.stage5.rates import Rate
from stage5_ops.automation.rates.scan import RateScan
from tests.stage5.automation.rates.paced import BOOT, Paced, shortest_span
from tests.support.store_invariants import history_in, snapshot

pytestmark = pytest.mark.long

HOURLY = {"bank": "1/h"}
HOUR = 3600.1


@pytest.mark.parametrize("rate", ["10/s", "7/m", "1/h", "1/d"])
def test_the_next_task_starts_after_one_interval(paced: Paced, rate: str) -> None:
    first, second = paced.submit(2, rates={"bank": rate})
    assert paced.after(0) == [first]
    assert paced.after(Rate.parse(rate).interval - 0.001) == []
    assert paced.after(0.002) == [second]


@pytest.mark.parametrize(("rate", "latency"), [(10, 0), (20, 0.035), (60, 0.015)])
def test_three_agents_reach_a_rate_and_never_exceed_it(paced: Paced, rate: int, latency: float) -> None:
    paced.submit(2 * rate, rates={"bank": f"{rate}/s"})
    started = paced.run(1.5, latency)
    assert 1 < shortest_span(paced.starts, rate + 1) < 1 / 0.95
    assert {paced.task(task_id).attempt for task_id in started} == {1}


def test_idle_time_saves_up_no_burst(paced: Paced) -> None:
    paced.submit(rates={"bank": "100/s"})
    paced.after(0)
    paced.submit(5, rates={"bank": "100/s"})
    assert len(paced.after(60)) == 1
    assert paced.after(0.005) == []


def test_the_tasks_of_frozen_agents_do_not_start_together(paced: Paced) -> None:
    first, *others = paced.submit(5, rates={"bank": "10/s"}, max_lost=1, limits={"db": 3})
    frozen = []
    for _ in range(3):
        frozen += paced.assign()
        paced.now += 1
    assert len(frozen) == 3
    assert paced.start(frozen) == [first]
    refused = paced.task(others[0])
    assert (refused.status, refused.failures, refused.lost) == (Status.PENDING, 0, 0)
    assert history_in(snapshot(paced.redis), paced.store.keys, refused.task_id)[-1]["reason"] == "RATE_LIMITED"
    assert not paced.redis.exists("limit:db")
    assert paced.run(0.45) == others, "they keep their turns, and the refusals have spent nothing"


def test_a_dead_agent_costs_seconds_of_an_hourly_rate(paced: Paced) -> None:
    _, second = paced.submit(2, rates=HOURLY)
    assert len(paced.assign()) == 1
    assert paced.run(4) == []
    assert paced.run(2) == [second]


def test_a_refusal_by_one_key_spends_no_other(paced: Paced) -> None:
    paced.submit(rates={"a": "1/h", **HOURLY, "z": "1/h"})
    frozen = paced.assign()
    assert paced.submit(rates=HOURLY) == paced.after(6)
    assert paced.start(frozen) == []
    assert paced.submit(rates={"a": "1/h", "z": "1/h"}) == paced.after(0)


def test_each_attempt_counts(paced: Paced) -> None:
    task = paced.submit(rates=HOURLY, retries=1, retry_delay=0)
    assert paced.start(paced.assign(), failure(Reason.EXIT_CODE, "no", exit_code=1)) == task
    assert paced.after(10) == []
    assert paced.after(HOUR) == task


def test_a_repeated_grant_counts_once(paced: Paced) -> None:
    _, second = paced.submit(2, rates=HOURLY, name="long")
    (attempt,) = paced.assign()
    paced.start([attempt])
    paced.now += 10
    assert paced.store.start([attempt], attempt.agent, BOOT)[0][0] is Answer.SAME
    assert paced.after(HOUR - 10) == [second]


def test_each_task_obeys_its_own_rate_from_the_last_start_of_any(paced: Paced) -> None:
    first, slow = paced.submit(2, rates=HOURLY)
    assert paced.after(0) == [first]
    fast = paced.submit(rates={"bank": "1/m"})
    assert paced.after(59) == []
    assert paced.after(2) == fast
    assert paced.after(HOUR - 1) == []
    assert paced.after(1) == [slow]


def test_a_new_leader_goes_on_with_the_stored_time(paced: Paced) -> None:
    _, second = paced.submit(2, rates=HOURLY)
    paced.after(0)
    paced.scan = RateScan(paced.store, "next", Event())
    assert paced.after(HOUR - 1) == []
    assert paced.after(1) == [second]


@pytest.mark.parametrize("step", [-86_400, -30, 30, 200_000])
@pytest.mark.parametrize("waits", [True, False])
def test_a_step_of_the_clock_blocks_a_key_for_one_interval_at_most(paced: Paced, step: int, waits: bool) -> None:
    paced.submit(3 if waits else 1, rates={"bank": "2/s"})
    paced.run(0.1)
    paced.now += step
    if not waits:
        paced.submit(2, rates={"bank": "2/s"})
    assert paced.run(0.53)
    paced.run(1)
    assert shortest_span(paced.starts[1:], 2) > 0.5


def test_the_gate_corrects_a_time_in_the_future(paced: Paced) -> None:
    paced.submit(2, rates=HOURLY)
    paced.after(0)
    paced.now += HOUR
    attempts = paced.assign()
    paced.now -= 10 * HOUR
    assert paced.start(attempts) == []
    assert paced.after(HOUR)


def test_nothing_is_left_of_a_key_after_a_day(paced: Paced) -> None:
    paced.submit(2, rates={"bank": "1/s"})
    assert len(paced.run(2)) == 2
    paced.after(86_401)
    # It expires by the real clock.
    (expiring,) = paced.redis.keys("*rates*")
    assert 0 < paced.redis.ttl(expiring) <= 86_400
    assert paced.scan.may_idle()
