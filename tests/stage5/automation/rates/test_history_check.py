"""The history checker finds starts that came too early (I51), and no others."""

from typing import Any

import pytest

from common.features.stage5.rates import Rate
from dts_tools.doctor.history.checker import CheckSettings
from dts_tools.doctor.history.holds import HoldPeriod
from dts_tools.doctor.history.liveness import AvailableAgents
from dts_tools.doctor.history.rates import RateCheck
from dts_tools.doctor.history.records import TaskRecords
from dts_tools.doctor.history.store_scan import RecordPaths, check_all_histories
from tests.stage5.automation.rates.paced import Paced
from tests.tools.doctor.history.notation import AGAIN, DAWN, FAILED, RUN, SUBMIT, task, violations_of

pytestmark = pytest.mark.long


def started(at: float, rate: str, key: str = "bank") -> TaskRecords:
    return task(SUBMIT, RUN[0], f"{at} start SCHEDULED RUNNING 1", task_id=f"t{at}", rates={key: Rate.parse(rate)})


def too_early(*tasks: TaskRecords, **settings: Any) -> list[str]:
    return [text.splitlines()[0] for text in violations_of(*tasks, **settings) if text.startswith("I51")]


def too_early_in_store(paced: Paced) -> list[str]:
    report = check_all_histories((paced.redis, paced.store.keys), CheckSettings(0), RecordPaths())
    (result,) = (result for result in report.outcomes if result.invariant.name == "I51")
    return [violation.task_id for violation in result.violations]


def test_the_eleventh_start_in_a_second_is_found() -> None:
    tasks = [started(tenths / 10, "10/s") for tenths in range(20, 31)]
    assert too_early(*tasks) == ["I51 t3.0: it started 0.001 s earlier than its rate for 'bank' allows"]


def test_each_attempt_counts() -> None:
    assert too_early(task(SUBMIT, *RUN, FAILED, *AGAIN, rates={"bank": Rate.parse("1/m")}))


def test_each_task_is_checked_by_its_own_key_and_rate() -> None:
    assert too_early(started(2, "1/s"), started(4, "1/h"))
    assert not too_early(started(2, "1/h"), started(4, "1/s"))
    assert not too_early(started(2, "100/s"), started(2, "1/h"))
    assert not too_early(started(2, "1/h"), started(2, "1/h", "shop=bank"))


def test_only_the_first_start_after_a_restore_may_be_early() -> None:
    tasks = [started(at, "1/h") for at in (3, 6, 7)]
    (found,) = too_early(*tasks, holds=[HoldPeriod(DAWN + 2, DAWN + 4, DAWN + 5)])
    assert found.startswith("I51 t7:")


def test_a_start_is_compared_with_an_earlier_part_of_the_archive() -> None:
    check = RateCheck(0, ())
    check.note(started(2, "1/m"))
    check.note(started(200, "1/m"))
    assert not list(check.violations(DAWN + 3))
    check.note(started(4, "1/m"))
    assert [violation.task_id for violation in check.violations()] == ["t4"]


def test_tasks_that_move_during_the_check_are_no_violation() -> None:
    woken = task(SUBMIT, rates={"bank": Rate.parse("1/h")})
    assert not violations_of(woken, now=DAWN + 3600, agents=AvailableAgents({}, 3))
    assert violations_of(task(SUBMIT, limits={"db": 1}), now=DAWN + 3600, agents=AvailableAgents({}, 3))
    read_early = task(SUBMIT, RUN[0], task_id="a", limits={"db": 1})
    read_late = task(SUBMIT, "6 assign PENDING SCHEDULED 1", task_id="b", limits={"db": 1})
    assert not violations_of(read_early, read_late, now=DAWN + 5)
    assert violations_of(read_early, read_late, now=DAWN + 7)


def test_deleted_tasks_cause_no_violation(paced: Paced) -> None:
    paced.submit(30, rates={"bank": "60/s"}, name="long")
    paced.run(1, latency=0.015)
    tasks = [started(at - DAWN, "60/s") for at in paced.starts]
    assert len(tasks) == 30
    for first in range(len(tasks)):
        assert not too_early(*tasks[first:])
        assert not too_early(*tasks[:first], *tasks[first + 1 :])


@pytest.mark.parametrize("step", [0, -0.7, -2, -100, 200_000])
def test_a_step_of_the_clock_is_no_violation_and_later_ones_are_found(paced: Paced, step: float) -> None:
    paced.submit(10, rates={"bank": "2/s"}, name="long")
    paced.run(2.2)
    paced.now += step
    paced.run(4)
    assert len(paced.starts) == 10
    assert too_early_in_store(paced) == []

    paced.submit(rates={"bank": "2/s"}, name="long")
    paced.after(101)
    paced.redis.delete(paced.store.keys.last_starts)
    early = paced.submit(rates={"bank": "2/s"}, name="long")
    assert paced.after(0) == early
    assert too_early_in_store(paced) == early
