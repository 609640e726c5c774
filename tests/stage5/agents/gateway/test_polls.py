"""A server that is cut off from the store does not hold the polls of its agents."""

import threading

import pytest

from common.clock import SystemClock
from common.domain.errors import Unavailable
from stage5_ops.agents.gateway.api.polls import LongPolls
from stage5_ops.base.agent_api.protocol import PollAnswer, PollRequest


def test_a_waiting_poll_fails_when_the_wakeups_fail() -> None:
    cut_off = threading.Event()

    def wakeups(_cursor: str, _wait: float) -> tuple[str, list[str]]:
        if cut_off.is_set():
            raise Unavailable("no store")
        return "1-0", []

    def read() -> bytes:
        if cut_off.is_set():
            raise Unavailable("no store")
        cut_off.set()
        polls.step()
        return PollAnswer(version="same", assigned=[], cancel=[], drain=False).encode()

    polls = LongPolls(wakeups, SystemClock(), most=1)
    polls.step()
    with pytest.raises(Unavailable):
        polls.answer("db1", PollRequest(boot="first-boot", version="same", wait=25), read)
