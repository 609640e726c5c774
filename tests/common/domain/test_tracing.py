"""Trace contexts: what is one, and which lines name it."""

import pytest

from common.domain import tracing
from common.domain.tracing import Caller, parse_traceparent, remember_trace, trace_of, traces_of

TRACE, SPAN = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"


@pytest.mark.parametrize(
    ("text", "read"),
    [
        (f"00-{TRACE}-{SPAN}-01", f"00-{TRACE}-{SPAN}-01"),
        (f" 00-{TRACE}-{SPAN}-00 ", f"00-{TRACE}-{SPAN}-00"),
        (f"01-{TRACE}-{SPAN}-03-of-a-later-version", f"00-{TRACE}-{SPAN}-01"),
        (f"00-{TRACE}-{SPAN}-01-more", ""),
        (f"ff-{TRACE}-{SPAN}-01", ""),
        (f"00-{TRACE.upper()}-{SPAN}-01", ""),
        (f"00-{'0' * 32}-{SPAN}-01", ""),
        (f"00-{TRACE}-{'0' * 16}-01", ""),
        (f"00-{TRACE}-{SPAN}-01,00-{TRACE}-{SPAN}-01", ""),
        (f"00-{TRACE}-{SPAN}-01\n", ""),
        ("", ""),
    ],
)
def test_only_a_valid_traceparent_is_a_trace(text: str, read: str) -> None:
    assert parse_traceparent(text) == read


def test_the_traces_of_the_newest_tasks_are_remembered(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tracing, "traces", {})
    monkeypatch.setattr(tracing, "MOST", 2)
    remember_trace("untraced", "")
    for number in range(3):
        remember_trace(f"t{number}", TRACE)
    assert [trace_of(task_id) for task_id in ("untraced", "t0", "t1", "t2")] == ["", "", TRACE, TRACE]
    assert traces_of(["t1/1", "t2", "other/2"]) == [TRACE]


@pytest.mark.parametrize(
    ("text", "kept"),
    [
        ("dd=s:1;o:rum,tenant@nr=0-0", "dd=s:1;o:rum,tenant@nr=0-0"),
        (" a=1 ,,\tb=two words", "a=1,b=two words"),
        ("A=1,b,c=,d=x=y,e=ä,f=\0,g=\n,h=1", "h=1"),
        (",".join(f"k{n}=1" for n in range(40)), ",".join(f"k{n}=1" for n in range(32))),
        (f"a={'x' * 256},b={'y' * 256}", f"a={'x' * 256}"),
    ],
)
def test_a_caller_keeps_the_valid_members_of_a_tracestate(text: str, kept: str) -> None:
    assert Caller().in_trace(f"00-{'1' * 32}-{'2' * 16}-01", text).tracestate == kept


def test_a_tracestate_without_a_valid_traceparent_is_ignored() -> None:
    assert Caller("here").in_trace("nonsense", "a=1") == Caller("here")
