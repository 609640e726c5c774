"""The checker finds a violation of each invariant, and reports nothing for correct histories."""

from dataclasses import replace
from typing import Any

import pytest

from common.domain.status import Status
from dts_tools.doctor.history.fault_periods import FaultPeriods
from dts_tools.doctor.history.invariants import INVARIANTS
from dts_tools.doctor.history.leftovers import Leftovers
from dts_tools.doctor.history.liveness import AvailableAgents
from dts_tools.doctor.history.records import TaskRecords
from tests.tools.doctor.history.notation import (
    AGAIN,
    DAWN,
    DONE,
    DONE_AGAIN,
    FAILED,
    LOST,
    ONCE,
    RUN,
    SUBMIT,
    TWICE,
    outcomes,
    stamp,
    task,
    violations_of,
)

CLEAN = Leftovers()
IDLE = AvailableAgents({"agent-1": "b1"}, room=4, slots={"agent-1": 1})

GOOD: dict[str, tuple[TaskRecords, ...]] = {
    "it ran once": (task(SUBMIT, *RUN, DONE, journal=ONCE, calls=["0.1 submit ok t r OK"], request_id="r"),),
    "its agent was lost": (task(SUBMIT, *RUN, LOST, *AGAIN, DONE_AGAIN, journal=TWICE),),
    "nobody knows of its first start": (task(SUBMIT, *RUN, LOST, *AGAIN, DONE_AGAIN, journal=TWICE[1:]),),
    "it failed, and was tried again": (task(SUBMIT, *RUN, FAILED, *AGAIN, DONE_AGAIN, journal=TWICE, retries=1),),
    "it was dispatched": (
        task(SUBMIT, RUN[0], "1.5 dispatched SCHEDULED DISPATCHED 1", "2 start DISPATCHED RUNNING 1", DONE,
             journal=ONCE),
    ),
    "it was cancelled while it ran": (
        task(SUBMIT, *RUN, "3 cancel RUNNING RUNNING 1", "4 report RUNNING CANCELLED 1", journal=ONCE[:1],
             calls=["3 cancel ok t - REQUESTED"]),
    ),
    "it was cancelled, then run after all": (
        task(SUBMIT, "1 cancel PENDING CANCELLED 0", "10 retry CANCELLED PENDING 0",
             "11 assign PENDING SCHEDULED 1", "12 start SCHEDULED RUNNING 1", "15 report RUNNING SUCCESS 1",
             journal=("12.1 start 1", "14 end 1"), calls=["1 cancel ok t - OK"]),
    ),
    "it waits for its time": (task(SUBMIT, due_at="2100-01-01T00:00:00.000Z"),),
    "it waits for an agent that fits": (task(SUBMIT, waiting='{"why":"no agent has gpu=yes"}'),),
    "it runs for long": (task(SUBMIT, *RUN, journal=ONCE[:1], agent="agent-1", boot="b1"),),
    "two leaders, one after the other": (
        task(SUBMIT, "1 assign PENDING SCHEDULED 1 epoch=1", RUN[1], DONE, journal=ONCE),
        task("20 submit - PENDING 0", "21 assign PENDING SCHEDULED 1 epoch=2 boot=b2", "22 start SCHEDULED RUNNING 1",
             "25 report RUNNING SUCCESS 1", task_id="u", journal=("22.1 start 1", "24 end 1")),
    ),
    "an answer was lost, and asked for again": (
        task(SUBMIT, *RUN, DONE, journal=ONCE, request_id="r",
             calls=["0 submit unknown - r", "1 submit fail - r", "2 submit ok t r SAME"]),
    ),
    "a task with a limit ran within a millisecond": (
        task(SUBMIT, "1 assign PENDING SCHEDULED 1", "1 start SCHEDULED RUNNING 1", "1 report RUNNING SUCCESS 1",
             journal=("1 start 1", "1 end 1"), limits={"db": 1}),
        task(SUBMIT, "5 assign PENDING SCHEDULED 1", "6 start SCHEDULED RUNNING 1", "8 report RUNNING SUCCESS 1",
             task_id="u", journal=("6.1 start 1", "7 end 1"), limits={"db": 1}),
    ),
    "two tasks share a limit, one after the other": (
        task(SUBMIT, *RUN, DONE, journal=ONCE, limits={"db": 1}),
        task(SUBMIT, "5 assign PENDING SCHEDULED 1", "6 start SCHEDULED RUNNING 1", "8 report RUNNING SUCCESS 1",
             task_id="u", journal=("6.1 start 1", "7 end 1"), limits={"db": 1}),
    ),
    "a task whose retention is over": (task(gone=True, calls=["-700000 submit ok t r OK"]),),
}  # fmt: skip

BAD: dict[str, tuple[TaskRecords, ...]] = {
    "I1 t: a client got a confirmation, but the task does not exist": (task(gone=True, calls=["1 submit ok t r OK"]),),
    "I2 t: SCHEDULED for 999 s: agent-1 has not started it": (task(SUBMIT, RUN[0], agent="agent-1", boot="b1"),),
    "I2 t: RUNNING for 998 s: boot b0 of agent-1 has no lease": (task(SUBMIT, *RUN, agent="agent-1", boot="b0"),),
    "I2 t: PENDING for 1000 s: 4 slots are free": (task(SUBMIT),),
    "I3 t: it jumps from PENDING to RUNNING": (task(SUBMIT, "3 report RUNNING FAILED 0"),),
    "I3 t: report took it from PENDING to FAILED": (task(SUBMIT, "3 report PENDING FAILED 0"),),
    "I3 t: it ends at FAILED, attempt 1; the hash says SUCCESS, attempt 1": (
        task(SUBMIT, *RUN, "5 report RUNNING FAILED 1", journal=ONCE, status=Status.SUCCESS),
    ),
    "I4 t: report after SUCCESS": (task(SUBMIT, *RUN, DONE, "6 report SUCCESS FAILED 1", journal=ONCE),),
    "I5 t: assign has attempt 1 after attempt 1": (
        task(SUBMIT, *RUN, LOST, RUN[0].replace("1", "7", 1), RUN[1].replace("2", "8", 1), "9 report RUNNING FAILED 1"),
    ),
    "I6 t: attempt 1 was started 2 times": (task(SUBMIT, *RUN, DONE, journal=("2.1 start 1", *ONCE)),),
    "I7 t: attempt 2 overlaps another": (
        task(SUBMIT, *RUN, LOST, *AGAIN, DONE_AGAIN, journal=(*TWICE, "14 overlap 2")),
    ),
    "I7 t: attempt 1 ran after attempt 2 had started": (
        task(SUBMIT, *RUN, LOST, *AGAIN, DONE_AGAIN, journal=("2.1 start 1", "12.1 start 2", "13 end 1", "14 end 2")),
    ),
    "I8 t: attempt 2 was started without a grant": (task(SUBMIT, *RUN, DONE, journal=(*ONCE, "6 start 2")),),
    "I8 t: attempt 1 was started 0.50 s before its grant": (
        task(SUBMIT, *RUN, DONE, journal=("1.5 start 1", "4 end 1")),
    ),
    "I8 t: attempt 1 was started 2.00 s after the task's end": (
        task(SUBMIT, *RUN, DONE, journal=("7 start 1", "8 end 1")),
    ),
    "I9 t: its current attempt is 2, but attempt 1 succeeded": (
        task(SUBMIT, *RUN, DONE, journal=TWICE, attempt=2),
    ),
    "I9 t: attempt 1 is stored as a success, but did not end": (task(SUBMIT, *RUN, DONE, journal=ONCE[:1]),),
    "I9 t: attempt 1 is stored as a success": (task(SUBMIT, *RUN, DONE, journal=("3 called 1",)),),
    "I6 t: attempt 1 was started 3 times": (task(SUBMIT, *RUN, DONE, journal=(*["3 called 1"] * 3, "4 answered 1")),),
    "I10 t: 1 failures were retried, but it has only 0 retries": (
        task(SUBMIT, *RUN, FAILED, *AGAIN, DONE_AGAIN, journal=TWICE),
    ),
    "I10 t: attempt 2 was assigned before its wait was over": (
        task(SUBMIT, *RUN, f"{FAILED} retryAt={stamp(12)}", *AGAIN, DONE_AGAIN, journal=TWICE, retries=1),
    ),
    "I10 t: it ran again after 3 lost agents": (
        task(SUBMIT, *RUN, LOST, *AGAIN, LOST.replace("PENDING 1", "PENDING 2"),
             "21 assign PENDING SCHEDULED 3", "22 start SCHEDULED RUNNING 3", LOST.replace("PENDING 1", "PENDING 3")),
    ),
    "I11 u: requestId 'r' belongs to this task, and to t": (
        task(SUBMIT, *RUN, DONE, journal=ONCE, request_id="r"),
        task(SUBMIT, *RUN, DONE, journal=ONCE, request_id="r", task_id="u"),
    ),
    "I11 t: a client got it for requestId 'other', and its own is 'r'": (
        task(SUBMIT, *RUN, DONE, journal=ONCE, request_id="r", calls=["1 submit ok t other OK"]),
    ),
    "I11 t: each answer to its client said that nothing was stored, but it exists": (
        task(SUBMIT, *RUN, DONE, journal=ONCE, request_id="r", calls=["1 submit fail - r"]),
    ),
    "I12 t: epoch 4 acts after epoch 5": (
        task(SUBMIT, "1 assign PENDING SCHEDULED 1 epoch=5", RUN[1], LOST,
             "11 assign PENDING SCHEDULED 2 epoch=4", AGAIN[1], DONE_AGAIN, journal=TWICE),
    ),
    "I12 t: epoch 3 acts after epoch 5": (
        task(SUBMIT, "1 assign PENDING SCHEDULED 1 epoch=5", RUN[1], f"{LOST} epoch=3",
             *AGAIN, DONE_AGAIN, journal=TWICE),
    ),
    "I12: epoch 4 acted 20.000 s after epoch 5 had": (
        task(SUBMIT, "1 assign PENDING SCHEDULED 1 epoch=5", RUN[1], DONE, journal=ONCE),
        task(SUBMIT, "21 assign PENDING SCHEDULED 1 epoch=4", task_id="u"),
    ),
    "I13: boot b1 of agent-1 got a task 9.000 s after boot b2 of agent-1 had": (
        task(SUBMIT, *RUN, DONE, journal=ONCE),
        task(SUBMIT, "2 assign PENDING SCHEDULED 1 boot=b2", task_id="u"),
        task(SUBMIT, "11 assign PENDING SCHEDULED 1", task_id="v"),
    ),
    "I13: agent-1 ran 2 tasks at once in 1 slots": (
        task(SUBMIT, *RUN, DONE, journal=ONCE),
        task(SUBMIT, *RUN, DONE, journal=ONCE, task_id="u"),
    ),
    "I14 t: attempt 1 was started 1.10 s after it was CANCELLED": (
        task(SUBMIT, RUN[0], "1 cancel SCHEDULED CANCELLED 1", journal=ONCE),
    ),
    "I14 t: attempt 1 was started 0.60 s after it was CANCELLED": (
        task(SUBMIT, *RUN, DONE, journal=ONCE, calls=["1.5 cancel ok t - OK"]),
    ),
    "I14 t: it ran for 37.0 s after the cancel request": (
        task(SUBMIT, *RUN, "3 cancel RUNNING RUNNING 1", "40 report RUNNING SUCCESS 1", journal=ONCE),
    ),
    "I18 u: it was assigned while 1 tasks had the limit 'db'; it allows 1": (
        task(SUBMIT, *RUN, DONE, journal=ONCE, limits={"db": 2}),
        task(SUBMIT, "3 assign PENDING SCHEDULED 1", task_id="u", limits={"db": 1}),
    ),
    "I14 t: it ran for 997.0 s after the cancel request": (
        task(SUBMIT, *RUN, "3 cancel RUNNING RUNNING 1", agent="agent-1", boot="b1"),
    ),
}  # fmt: skip

LEFT = {
    "I15: 1 processes of tasks are left\n    pid 7": Leftovers(processes=["pid 7"]),
    "I15: 1 indexes, queues or lists are wrong\n    t: PENDING, but in no queue": Leftovers(
        places=["t: PENDING, but in no queue"]
    ),
    "I15: messages wait on 1 topics\n    queue:status: 2": Leftovers(waiting={"queue:status": 2, "queue:logs": 0}),
    "I15: 1 members in the registry have no process\n    /live-agents/x": Leftovers(nodes=["/live-agents/x"]),
    "I15: 9 bytes of results are on agents' disks, but not stored": Leftovers(spooled=9),
}


@pytest.mark.parametrize("name", GOOD)
def test_a_correct_history_causes_no_finding(name: str) -> None:
    assert violations_of(*GOOD[name], agents=IDLE, left=CLEAN) == []


@pytest.mark.parametrize("expected", BAD)
def test_a_violation_is_found(expected: str) -> None:
    assert expected in "\n".join(violations_of(*BAD[expected], agents=IDLE))


@pytest.mark.parametrize("expected", LEFT)
def test_leftovers_are_found(expected: str) -> None:
    assert violations_of(left=LEFT[expected]) == [expected]


def test_there_is_a_bad_history_for_each_invariant() -> None:
    shown = {expected.split()[0].rstrip(":") for expected in (*BAD, *LEFT)}
    # Those for I16 are in tests/common/schedules/test_history_check.py, for I19 in test_holds.py,
    # for I20 and I21 in tests/stage5/agents/unreachable/test_history.py,
    # for I22 and I23 in tests/stage5/automation/jobs/references/,
    # for I24 in tests/stage5/history/archive/trouble/test_history_check.py, for I25 to I28 in test_team_features.py,
    # for I29 and I30 in test_trust.py, and for I31 to I36 in tests/stage5/automation/jobs/flows/test_history_check.py.
    # That for I37 is in tests/stage5/automation/jobs/test_numbers.py, and those for I38, I39 and I41 are beside I36.
    # Those for I40 are in tests/stage5/automation/jobs/rollouts/test_job_on_each.py.
    # Those for I42 are in test_machine_owners.py, and for I43 and I44 in tests/stage5/automation/descendants/.
    # Those for I45 and I46 are in tests/stage5/automation/jobs/flows/test_run_order.py.
    # Those for I47 and I48 are in tests/stage5/automation/approvals/test_gates.py.
    # Those for I49 are in tests/common/store/test_progress.py.
    # Those for I50 are in tests/stage5/automation/jobs/flows/test_handlers.py.
    # Those for I51 are in tests/stage5/automation/rates/test_history_check.py.
    # Those for I53 are in test_pauses.py, and for I52 and I54 to I58 in test_work.py.
    # Those for I59 and I60 are in tests/stage5/automation/ledger/examples.
    elsewhere = {"I16", "I17", *(f"I{number}" for number in range(19, 61))}
    assert shown | elsewhere == {invariant.name for invariant in INVARIANTS}


def test_a_violation_shows_the_lines_that_prove_it() -> None:
    (double,) = violations_of(task(SUBMIT, *RUN, DONE, journal=("2.1 start 1", *ONCE)))
    head, *evidence = double.splitlines()
    assert head == "I6 t: attempt 1 was started 2 times"
    assert [line.split()[:4] for line in evidence] == [["journal:", "start", "t", "1"]] * 2


def test_an_unchecked_invariant_names_the_missing_record() -> None:
    from dts_tools.doctor.history.checker import CheckSettings, HistoryChecker

    actual = {one.invariant.name: (one.checked, one.unchecked) for one in HistoryChecker(CheckSettings(0.0)).finish()}
    assert actual["I1"] == (False, "--client-log")
    assert actual["I6"] == actual["I7"] == actual["I8"] == (False, "--journal")
    assert actual["I9"] == (True, "--journal")
    assert actual["I15"] == (False, "a system at rest")
    assert actual["I3"] == (True, "")
    whole = {one.invariant.name: (one.checked, one.unchecked) for one in outcomes(left=CLEAN, **_with_log())}
    assert set(whole.values()) == {(True, "")}


def _with_log() -> dict[str, Any]:
    return {"now": DAWN}


def test_without_a_start_gate_assigned_tasks_may_start() -> None:
    ungated = task(SUBMIT, RUN[0], "4 start SCHEDULED RUNNING 1", DONE, journal=("2 start 1", "4 end 1"))
    assert violations_of(ungated, gate=False) == []
    assert violations_of(ungated, gate=True)[0].startswith("I8 t: attempt 1 was started 2.00 s before its grant")
    assert violations_of(task(SUBMIT, *RUN, DONE, journal=(*ONCE, "6 start 2")), gate=False) != []


def test_each_injected_fault_restarts_the_time_limits() -> None:
    late = task(SUBMIT, *RUN, "3 cancel RUNNING RUNNING 1", "40 report RUNNING CANCELLED 1", journal=ONCE[:1])
    assert violations_of(late) != []
    assert violations_of(late, quiet=FaultPeriods([(DAWN + 5, DAWN + 15)])) == []
    assert violations_of(late, quiet=FaultPeriods([(DAWN + 200, DAWN + 900)])) != []
    still = task(SUBMIT)
    assert violations_of(still, agents=IDLE, quiet=FaultPeriods([(DAWN + 10, DAWN + 990)])) == []


def test_a_manual_retry_resets_the_budgets() -> None:
    ended, retried = "16 report RUNNING FAILED 2", "20 retry FAILED PENDING 2"
    third = ("21 assign PENDING SCHEDULED 3", "22 start SCHEDULED RUNNING 3")
    again = (FAILED.replace("PENDING 1", "PENDING 3").replace("6", "26", 1), "30 assign PENDING SCHEDULED 4")
    steps = (SUBMIT, *RUN, FAILED, *AGAIN, ended, retried, *third, *again)
    assert violations_of(task(*steps, "31 cancel SCHEDULED CANCELLED 4", retries=1)) == []


def test_changes_after_the_other_records_were_read_are_no_violations() -> None:
    """The store is read last. By then a task may have ended whose end is not in the journal yet."""
    young = task(SUBMIT, *RUN, DONE, journal=ONCE[:1])
    assert violations_of(young, now=DAWN + 4.5) == []
    asked = task(SUBMIT, *RUN, DONE, journal=ONCE, request_id="r", calls=["-1 submit fail - r"])
    assert violations_of(asked, now=DAWN - 0.5) == []


@pytest.mark.parametrize(("asked", "count"), [({"seconds": 60}, 1), ({"at": DAWN + 12}, 1), ({"at": DAWN + 11}, 0)])
def test_a_retry_is_early_before_the_time_that_its_function_has_set(asked: dict[str, float], count: int) -> None:
    retried = task(SUBMIT, *RUN, FAILED, *AGAIN, DONE_AGAIN, journal=TWICE, retries=1)
    entries = list(retried.entries)
    failed = entries[1 + len(RUN)]
    entries[1 + len(RUN)] = replace(failed, more={**failed.more, "retryAfter": asked})
    assert len(violations_of(replace(retried, entries=entries))) == count


@pytest.mark.parametrize(("due", "jumped"), [(11, 0), (60, 55)])
def test_a_retry_is_not_early_at_its_time_or_if_the_clock_was_set_back(due: int, jumped: int) -> None:
    retried = task(SUBMIT, *RUN, f"{FAILED} retryAt={stamp(due)}", *AGAIN, DONE_AGAIN, journal=TWICE, retries=1)
    assert violations_of(retried, clock_jumped=DAWN + jumped) == []
