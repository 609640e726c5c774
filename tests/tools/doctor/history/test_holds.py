"""The checker knows about restores: nothing starts during a hold, nothing is late, and epochs start again."""

from dts_tools.doctor.history.holds import HoldPeriod, check_held_schedule
from dts_tools.doctor.history.liveness import AvailableAgents
from tests.tools.doctor.history.notation import (
    DAWN,
    DONE,
    DONE_AGAIN,
    ONCE,
    RUN,
    SUBMIT,
    TWICE,
    stamp,
    task,
    violations_of,
)

IDLE = AvailableAgents({"agent-1": "b1"}, room=4)


def test_a_task_that_was_assigned_during_a_hold_is_found() -> None:
    ran = task(SUBMIT, *RUN, DONE, journal=ONCE)
    (found,) = violations_of(ran, holds=[HoldPeriod(DAWN, DAWN + 0.5, DAWN + 3)])
    assert found.startswith("I19 t: attempt 1 was assigned during a hold")
    assert violations_of(ran, holds=[HoldPeriod(DAWN, DAWN + 0.5, DAWN + 0.9)]) == []


def test_a_schedule_that_fired_during_a_hold_is_found_unless_a_person_asked() -> None:
    fired, holds = {"at": stamp(2), "outcome": "fired"}, [HoldPeriod(DAWN, DAWN + 1)]
    assert [one.seen for one in check_held_schedule([fired], "s", holds)] == ["schedule s was fired during a hold"]
    assert list(check_held_schedule([fired | {"manual": "true"}], "s", holds)) == []


def test_a_task_may_wait_from_the_backup_until_the_resume() -> None:
    assert violations_of(task(SUBMIT), agents=IDLE, holds=[HoldPeriod(DAWN + 1, DAWN + 900)]) == []
    (late,) = violations_of(task(SUBMIT), agents=IDLE, holds=[HoldPeriod(DAWN + 1, DAWN + 900, DAWN + 901)])
    assert late.startswith("I2 ")


def test_epochs_start_again_after_a_restore() -> None:
    before = ("1 assign PENDING SCHEDULED 1 epoch=900", RUN[1])
    after = ("6 requeue RUNNING PENDING 1 reason=AGENT_LOST epoch=2", "11 assign PENDING SCHEDULED 2 epoch=2")
    moved = task(SUBMIT, *before, *after, "12 start SCHEDULED RUNNING 2", DONE_AGAIN, journal=TWICE)
    assert {found.split()[0].rstrip(":") for found in violations_of(moved)} == {"I12"}
    assert violations_of(moved, holds=[HoldPeriod(DAWN + 3, DAWN + 4, DAWN + 10)]) == []
