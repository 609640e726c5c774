"""The chaos run's verdict on messages can fail, in each of its ways."""

from dataclasses import replace
from typing import Any

import pytest

from dts_tools.doctor.history.fault_periods import FaultPeriods
from tests.chaos.messages.outcomes import was_repeated
from tests.chaos.messages.rule import Absence, Facts, Message, Outcome, missing_messages, wrong_messages

pytestmark = pytest.mark.long

LOST = Message("problem", "agent-lost:db", at=110, arrived=111, since=103, names=["backup"])
BACK = Message("resolved", "agent-lost:db", at=150, arrived=157)
AWAY = Absence("db", begun=100, lost=103, holds_up=["backup"])


def verdict(*messages: Message, **changes: Any) -> str:
    facts = replace(Facts(ready=10, faults=FaultPeriods([(100, 150)])), **changes)
    return "; ".join([*missing_messages(facts, messages), *wrong_messages(facts, messages)])


@pytest.mark.parametrize("event", ["failed", "warning", "missed"])
def test_a_bad_end_needs_its_message_in_time(event: str) -> None:
    outcomes, sent = [Outcome(event, "a", 120), Outcome("clean", "b", 120)], Message(event, "a", 120, 230)
    assert verdict(sent, outcomes=outcomes) == ""
    for other in (replace(sent, about="c"), replace(sent, event="approval")):
        assert verdict(other, outcomes=outcomes) == f"nobody got the message `{event}` about a"
    assert "took 130 s" in verdict(replace(sent, arrived=250), outcomes=outcomes)


def test_each_missed_time_needs_its_own_message() -> None:
    assert "nobody got" in verdict(Message("missed", "a", 1, 2), outcomes=[Outcome("missed", "a", at) for at in (1, 5)])


def test_one_message_covers_the_rest_of_a_row_until_a_clean_run() -> None:
    row, sent = [Outcome("warning", f"n.{at}", at, "n") for at in (1, 3)], Message("warning", "n.1", 1, 2)
    assert verdict(sent, outcomes=[*row, Outcome("clean", "other.2", 2, "other")]) == ""
    assert verdict(sent, outcomes=[*row, Outcome("clean", "n.2", 2, "n")]).endswith("about n.3")
    assert verdict(replace(sent, about="n.3"), outcomes=row).endswith("about n.1")


@pytest.mark.parametrize("messages", [[LOST], [BACK], [LOST, LOST, BACK], [LOST, BACK, BACK], [LOST, BACK] * 2])
def test_a_problem_has_one_message_and_one_end(messages: list[Message]) -> None:
    assert "are not pairs" in verdict(*messages)


def test_a_machine_that_is_away_is_reported_after_the_delay_with_its_work() -> None:
    assert verdict(BACK, LOST, absences=[AWAY]) == ""
    assert "nobody was told in time" in verdict(absences=[AWAY])
    assert "nobody was told in time" in verdict(replace(LOST, at=145), BACK, absences=[AWAY])
    assert "nobody was told in time" in verdict(LOST, BACK, absences=[replace(AWAY, begun=160, lost=163)])
    assert "after only 2.0 s" in verdict(replace(LOST, at=105), BACK, absences=[AWAY])
    assert "does not name backup" in verdict(replace(LOST, names=()), BACK, absences=[AWAY])


def test_a_message_needs_a_cause_that_is_not_silenced() -> None:
    warning = Message("warning", "a", 120, 121)
    assert verdict(LOST, BACK, warning, faults=FaultPeriods()).count("has no cause") == 2
    assert "has no cause" in verdict(LOST, BACK, faults=FaultPeriods([(20, 30), (120, 130)]))
    assert "has no cause" in verdict(warning, outcomes=[Outcome("clean", "a", 120)])
    assert "had silenced it" in verdict(LOST, BACK, silenced=[LOST.about])


def test_a_second_start_is_a_loss_unless_it_is_a_retry() -> None:
    fenced = {"verb": "report", "attempt": 1, "reason": "FENCED"}
    assert was_repeated({1, 2}, [fenced])
    assert not was_repeated({2}, [fenced])
    assert not was_repeated({1, 2}, [fenced | {"reason": "EXIT_CODE"}])
    assert not was_repeated({1, 2}, [fenced, {"verb": "retry", "attempt": 1}])


def test_a_failed_child_run_has_one_message_with_its_cause() -> None:
    outcomes = [Outcome("failed", "child", 120, outer="run", line="no disk")]
    sent = Message("failed", "run", 121, 122, line="no disk")
    assert verdict(sent, outcomes=outcomes) == ""
    assert "nobody got" in verdict(outcomes=outcomes)
    assert "had 2 messages" in verdict(sent, replace(sent, about="child"), outcomes=outcomes)
    assert "lacks the cause" in verdict(replace(sent, line=""), outcomes=outcomes)


def test_a_message_must_not_overtake_an_older_one_of_its_project() -> None:
    failed, recovered = Message("failed", "a", 120, 126), Message("recovered", "a", 121, 122)
    assert verdict(failed, recovered) == "`recovered` about a came before the older `failed` about a"
    assert verdict(failed, replace(recovered, arrived=127)) == verdict(failed, replace(recovered, project="shop")) == ""
    assert "came before the older `problem`" in verdict(replace(LOST, arrived=158), BACK)


def test_a_delay_counts_also_if_faults_interrupt_it() -> None:
    faults = FaultPeriods([(at, at + 5) for at in range(0, 600, 10)])
    assert verdict(Message("failed", "a", 0, 170), faults=faults) == ""
    assert "took 200 s" in verdict(Message("failed", "a", 0, 200), faults=faults)


def test_the_success_of_an_older_run_ends_no_row_of_failures() -> None:
    row = [Outcome("failed", f"n.{at}", at, "n", created=at) for at in (2, 5)]
    sent = Message("failed", "n.2", 2, 3)
    assert verdict(sent, outcomes=[*row, Outcome("clean", "n.1", 4, "n", created=1)]) == ""
    assert verdict(sent, outcomes=[*row, Outcome("clean", "n.3", 4, "n", created=3)]).endswith("about n.5")
