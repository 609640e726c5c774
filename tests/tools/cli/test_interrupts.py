"""Ctrl-C takes effect even if Python ignores the exception."""

import signal
import sys
import weakref
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any

import pytest

from dts_tools.cli.interrupts import interrupts
from dts_tools.cli.views.cluster import signals_as_interrupt
from dts_tools.lab.until import until

# The usual time limit of tests needs SIGALRM, as the code under test does.
pytestmark = pytest.mark.timeout(method="thread")


class Finalizer:
    """Runs a function when it is deleted, like clients that close their connections."""

    def __init__(self, cleanup: Callable[[], object]) -> None:
        self._at_the_end = cleanup

    def __del__(self) -> None:
        self._at_the_end()


def ctrl_c() -> None:
    signal.raise_signal(signal.SIGINT)


@pytest.fixture(autouse=True)
def _as_at_a_terminal() -> Iterator[None]:
    """If tests run in the background of a script, SIGINT is ignored at first."""
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield
    signal.signal(signal.SIGINT, before)


@pytest.fixture
def complaints() -> Iterator[list[Any]]:
    """Collect other ignored exceptions. Another Ctrl-C arrives while Python reports them."""
    reported: list[Any] = []
    before = sys.unraisablehook

    def hook(dropped: Any) -> None:
        reported.append(dropped.exc_type)
        ctrl_c()

    sys.unraisablehook = hook
    yield reported
    sys.unraisablehook = before


@pytest.fixture
def _slow_timer(monkeypatch: pytest.MonkeyPatch) -> None:
    """Keep a dropped interrupt from being raised again at some line at which this process happens to be late."""
    monkeypatch.setattr("dts_tools.cli.interrupts.AGAIN", 60)


def timer_runs() -> bool:
    return signal.getitimer(signal.ITIMER_REAL)[0] > 0


def never() -> None:
    until(lambda: False, within=20, what="Ctrl-C")


def never_after(*finalizers: Callable[[], object]) -> None:
    for finalizer in finalizers:
        Finalizer(finalizer)
    never()


def test_ctrl_c_in_a_finalizer() -> None:
    with interrupts() as noted, pytest.raises(KeyboardInterrupt):
        never_after(ctrl_c)
    assert noted == [signal.SIGINT, signal.SIGALRM]


def test_ctrl_c_in_the_callback_of_a_weak_reference() -> None:
    held = {"it": Finalizer(lambda: None)}
    kept = weakref.ref(held["it"], lambda _: ctrl_c())
    with interrupts(), pytest.raises(KeyboardInterrupt):
        never_after(held.clear)
    assert kept() is None


@pytest.mark.usefixtures("_slow_timer")
def test_ctrl_c_that_is_ignored_repeatedly() -> None:
    def timer_ends() -> None:
        assert timer_runs()
        signal.setitimer(signal.ITIMER_REAL, 0.001)
        never()

    with interrupts() as noted:
        # Each finalizer raises the previous interrupt again, which is ignored again.
        for finalizer in (ctrl_c, *[timer_ends] * 5):
            Finalizer(finalizer)
        with pytest.raises(KeyboardInterrupt):
            timer_ends()
    assert len(noted) == 7


def test_ctrl_c_while_python_reports_another_ignored_error(complaints: list[Any]) -> None:
    with interrupts(), pytest.raises(KeyboardInterrupt):
        never_after(lambda: 1 / 0)
    assert complaints == [ZeroDivisionError]


def test_sigterm_while_ctrl_c_is_ignored() -> None:
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    with interrupts(), signals_as_interrupt(), pytest.raises(KeyboardInterrupt):
        never_after(ctrl_c, lambda: signal.raise_signal(signal.SIGTERM))
    assert signal.getsignal(signal.SIGINT) is signal.SIG_IGN


@pytest.mark.usefixtures("_slow_timer")
def test_an_interrupt_that_took_effect_is_not_repeated() -> None:
    def pressed_twice() -> None:
        Finalizer(ctrl_c)
        assert timer_runs()
        ctrl_c()

    with interrupts() as noted:
        with pytest.raises(KeyboardInterrupt):
            pressed_twice()
        assert not timer_runs()
        assert noted == [signal.SIGINT, signal.SIGINT]


@pytest.mark.usefixtures("_slow_timer")
def test_earlier_handlers_are_restored() -> None:
    def reusable_stage() -> list[Any]:
        return [sys.unraisablehook, signal.getitimer(signal.ITIMER_REAL)] + [
            signal.getsignal(number) for number in (signal.SIGINT, signal.SIGALRM, signal.SIGTERM)
        ]

    before = reusable_stage()
    with suppress(KeyboardInterrupt), interrupts(), signals_as_interrupt():
        Finalizer(ctrl_c)
    assert reusable_stage() == before
