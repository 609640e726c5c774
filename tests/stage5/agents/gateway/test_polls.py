"""Each waiting poll is answered once, and misses no wake-up."""

import pytest

from common.clock import SystemClock
from common.domain.errors import Unavailable
from stage5_ops.agents.gateway.api.polls import LongPolls
from stage5_ops.agents.gateway.api.request_queue import AgentRequest
from stage5_ops.agents.gateway.api.wakeups import WakeupReader
from stage5_ops.agents.gateway.endpoints import Outcome
from stage5_ops.base.agent_api.protocol import POLL, AttemptId, PollAnswer, PollRequest

SAME = PollAnswer(version="same", assigned=[], cancel=[], drain=False).encode()
NEWS = PollAnswer(version="new", assigned=[AttemptId(task_id="a", attempt=1)], cancel=[], drain=False).encode()


class Api:
    """Has room for one agent. The test answers its reads of the store."""

    def __init__(self) -> None:
        self.reads: list[AgentRequest] = []
        self.polls = LongPolls(self.reads.append, SystemClock(), most=1)

    def poll(self, agent: str = "db1") -> list[Outcome]:
        answers: list[Outcome] = []
        body = PollRequest(boot="first-boot", version="same", wait=25).encode()
        self.polls.add(AgentRequest(POLL, agent, "hash", body, answers.append))
        return answers


def test_a_waiting_poll_fails_when_the_wakeups_fail() -> None:
    cut_off = Unavailable("no store")

    def wakeups(cursor: str, _wait: float) -> tuple[str, list[str]]:
        if cursor:
            raise cut_off
        return "1-0", []

    api = Api()
    reader = WakeupReader(wakeups, api.polls)
    reader.step()
    answers = api.poll()
    api.reads.pop().answer(SAME)
    reader.step()
    api.reads.pop().answer(cut_off)
    assert answers == [cut_off]


def test_wakeups_during_a_read_cause_one_more_read() -> None:
    api = Api()
    answers = api.poll()
    api.polls.wake(["db1"])
    api.polls.wake(["db1"])
    api.reads.pop().answer(SAME)
    api.reads.pop().answer(NEWS)
    assert (answers, api.reads, len(api.polls)) == ([NEWS], [], 0)


def test_polls_that_end_during_their_reads_are_answered_by_them() -> None:
    api = Api()
    replaced = api.poll()
    stopped = api.poll()
    api.polls.stop()
    for read in api.reads:
        read.answer(SAME)
    assert replaced == stopped == [SAME]


def test_an_api_that_has_no_room_for_another_agent_says_what_to_do() -> None:
    api = Api()
    api.poll()
    with pytest.raises(Unavailable, match="start another"):
        api.poll("web1")
