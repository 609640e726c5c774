"""`until` returns the value of the condition, or raises an error with the last one."""

from itertools import count
from types import SimpleNamespace

import pytest

from dts_tools.lab.until import WaitTimeout, until


class Agents(list[str]):
    def __bool__(self) -> bool:
        return len(self) >= 2


def test_the_value_of_the_predicate_is_returned() -> None:
    assert until(lambda: "here") == "here"


def test_it_is_called_until_it_is_true() -> None:
    answers = iter([None, 0, "", "done"])
    assert until(lambda: next(answers), every=0.001) == "done"


def test_a_timeout_reports_the_condition_and_the_last_value() -> None:
    with pytest.raises(WaitTimeout, match=r"waited 0.02 s for a second agent; seen last: \['agent-1'\]"):
        until(lambda: Agents(["agent-1"]), within=0.02, what="a second agent")


def test_an_assertion_error_means_not_yet() -> None:
    calls: list[int] = []

    def third_time() -> int:
        calls.append(1)
        assert len(calls) == 3, f"only {len(calls)}"
        return len(calls)

    assert until(third_time, every=0.001) == 3


def test_the_last_assertion_error_is_reported() -> None:
    def never() -> bool:
        raise AssertionError("the queue still holds 3")

    with pytest.raises(WaitTimeout, match="for never; seen last: the queue still holds 3"):
        until(never, within=0.01)


def test_other_errors_are_raised_at_once() -> None:
    nobody: dict[str, int] = {}
    with pytest.raises(KeyError):
        until(lambda: nobody["absent"], within=60)


def test_pauses_grow_with_the_time_waited(monkeypatch: pytest.MonkeyPatch) -> None:
    pauses: list[float] = []
    clock = SimpleNamespace(monotonic=lambda: sum(pauses), sleep=pauses.append, thread_time=lambda: 0.0)
    monkeypatch.setattr("dts_tools.lab.until.time", clock)
    until(lambda: sum(pauses) > 2)
    assert pauses[0] == min(pauses) == 0.01
    assert pauses[-1] == max(pauses) == 0.05


@pytest.mark.parametrize(("cost", "pause"), [(0.01, 0.2), (1.0, 0.5)])
def test_costly_calls_are_followed_by_longer_pauses(monkeypatch: pytest.MonkeyPatch, cost: float, pause: float) -> None:
    pauses: list[float] = []
    clock = SimpleNamespace(monotonic=lambda: sum(pauses), sleep=pauses.append, thread_time=count(0, cost).__next__)
    monkeypatch.setattr("dts_tools.lab.until.time", clock)
    until(lambda: sum(pauses) > 2)
    assert (pauses[0], pauses[-1]) == (0.01, pytest.approx(pause))
