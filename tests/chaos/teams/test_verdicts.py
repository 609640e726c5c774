"""The verdicts on approvals, late runs, webhooks, calendars, repairs, `once` and payouts can fail."""

from collections import Counter

import pytest

from dts_client import Status
from tests.chaos.teams.approvals import Decisions, wrong_decisions
from tests.chaos.teams.calendars import runs_on_holidays
from tests.chaos.teams.hooks import wrong_runs
from tests.chaos.teams.late_runs import wrong_reports
from tests.chaos.teams.once import Work, wrong_lines
from tests.chaos.teams.payouts import Day, Line, forgotten, paid_twice
from tests.chaos.teams.repairs import wrong_payments

pytestmark = pytest.mark.long


def test_a_run_must_end_as_its_confirmed_decision_says() -> None:
    runs = {
        "approved": (Decisions(["approve"]), Status.SUCCESS),
        "expired": (Decisions(), Status.FAILED),
        "unanswered": (Decisions(unknown=True), Status.SUCCESS),
        "both": (Decisions(["approve", "reject"]), Status.SUCCESS),
        "forgotten": (Decisions(["approve"]), Status.FAILED),
        "unasked": (Decisions(), Status.SUCCESS),
        "rejected": (Decisions(["reject"], unknown=True), Status.SUCCESS),
        "waiting": (Decisions(), Status.PENDING),
    }
    statuses = {name: status for name, (_, status) in runs.items()}
    started = {name for name, status in statuses.items() if status is Status.SUCCESS}
    assert list(wrong_decisions({name: told for name, (told, _) in runs.items()}, statuses, started)) == [
        "both an approval and a rejection of both were confirmed",
        "the run forgotten was approved, and is FAILED",
        "the run unasked has started without an approval",
        "the run rejected has started without an approval",
        "the run waiting is still PENDING",
    ]


def test_a_late_run_must_be_reported_once_and_no_other() -> None:
    overdue = {"late": 1.0, "punctual": -1.0, "lost": 0.002, "doubled": 1.0, "early": -0.002}
    assert list(wrong_reports(overdue, Counter(late=1, doubled=2, early=1))) == [
        "lost ended 0.002 s too late, and was reported as late 0 times",
        "doubled ended 1.000 s too late, and was reported as late 2 times",
        "early ended 0.002 s before its time, and was reported as late 1 times",
    ]


def test_a_delivery_must_have_the_one_run_that_its_answers_name() -> None:
    assert list(wrong_runs({1: {"a"}, 2: {"b", "c"}, 3: {"d"}}, {1: {"a"}, 2: {"b", "c"}, -2: {"e"}})) == [
        "delivery -2 has the runs ['e'], and its answers named []",
        "delivery 2 has the runs ['b', 'c'], and its answers named ['b', 'c']",
        "delivery 3 has the runs [], and its answers named ['d']",
    ]


def test_no_run_may_be_created_on_a_holiday() -> None:
    created = {"s.19700101T000009Z": 11.0, "s.19700101T000012Z": 12.1, "s.19700101T000021Z": 21.1}
    assert list(runs_on_holidays(created, [(10, 20)])) == ["the run s.19700101T000012Z was created on a holiday"]


def test_each_time_must_be_paid_by_one_run() -> None:
    ledger = [f"1970-01-01T00:00:0{second}Z {run}" for second, run in ("0a", "0a", "2b", "2c", "6d")]
    assert list(wrong_payments(ledger)) == [
        "1970-01-01T00:00:02.000Z was paid by ['b', 'c']",
        "1970-01-01T00:00:04.000Z was paid by no run",
    ]
    assert list(wrong_payments([])) == ["nothing was paid"]


def test_due_work_must_be_in_the_ledger_once_or_listed() -> None:
    ledger = ["d once a", "d twice b", "d twice c", "d attempts f", "d attempts f"]
    due = {Work("d", region) for region in ("once", "paused", "forgotten")}
    assert list(wrong_lines(ledger, due, listed={Work("d", "paused")})) == [
        "d attempts was paid by ['f', 'f']",
        "d twice was paid by ['b', 'c']",
        "d forgotten was due, but is neither paid nor listed",
    ]
    assert list(wrong_lines([], set(), listed=set())) == ["nothing was paid"]


def test_a_day_may_be_paid_again_only_by_choice_or_without_once_after_an_interruption() -> None:
    days = ["single", "twice", "twice", "chosen", "chosen", "cut", "cut", "late", "late", *["thrice"] * 3]
    ledger = [Line("paid", "pay", day, f"t{number}", "1") for number, day in enumerate(days)]
    choices = {Day("pay", "chosen"): 1, Day("pay", "thrice"): 1}
    assert list(paid_twice(ledger, choices, interrupted=[ledger[5], ledger[8]])) == [
        "pay has paid late in ['t7/1', 't8/1']",
        "pay has paid thrice in ['t9/1', 't10/1', 't11/1']",
        "pay has paid twice in ['t1/1', 't2/1']",
    ]


def test_an_owed_day_must_be_paid_or_listed() -> None:
    owed = {Day("pay", "paid"), Day("pay", "listed"), Day("pay", "lost")}
    ledger = [Line("paid", "pay", "paid", "t", "1")]
    assert list(forgotten(ledger, owed, {Day("pay", "listed")})) == ["pay owes lost, which is neither paid nor listed"]
    assert list(forgotten([], owed, owed)) == ["pay has paid nothing"]
