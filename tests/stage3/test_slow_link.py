"""An agent reports over a link that is as slow as 150 KB/s, or breaks. benchmarks/slow_link.py uses a real one."""

import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from common.clock import SystemClock
from common.domain.attempt import FinishedAttempt, LogChunk
from common.domain.errors import Unanswered
from common.domain.messages import LogUpdate, StatusUpdate
from common.domain.result import success
from common.queues.kafka.client.connections import REQUEST_TIMEOUT
from stage1_mvp.agent.outbox import Outbox
from stage1_mvp.agent.running_tasks import RunningAttempt
from stage1_mvp.agent.safety.spool import Spool
from stage1_mvp.agent.tuning.reporter import TunedReporter
from stage1_mvp.agent.tuning.running_tasks import TunedAttempts
from stage1_mvp.agent.tuning.spooler import TunedSpooler
from stage3_kafka.agent.bus import BusReport
from tests.stage3.conftest import BusLeaderHarness

RATE = 150_000
MIB = 2**20


class SlowLink:
    """Both queues of an agent. A send that would exceed Kafka's time limit fails, and its bytes still count."""

    def __init__(self) -> None:
        self.sent_bytes = 0
        self.fails_every = 0
        self.while_sending: Callable[[], None] = lambda: None
        self.logs: dict[str, bytes] = {}
        self.ended: list[str] = []
        self._sends = 0

    def put(self, bodies: Iterable[LogUpdate | StatusUpdate]) -> None:
        messages = list(bodies)
        size = sum(len(message.encode()) for message in messages)
        self.sent_bytes += size
        self._sends += 1
        self.while_sending()
        is_cut = self.fails_every and self._sends % self.fails_every == 0
        if is_cut or size > RATE * REQUEST_TIMEOUT:
            raise Unanswered("Kafka did not confirm")
        for message in messages:
            if isinstance(message, LogUpdate):
                self._append(message.chunk)
                continue
            for update in message.updates:
                if isinstance(update, FinishedAttempt):
                    self._append(update.log)
                    self.ended.append(update.task.task_id)

    def _append(self, chunk: LogChunk) -> None:
        log = self.logs.get(chunk.task.task_id, b"")
        assert chunk.offset <= len(log), "earlier output is missing"
        self.logs[chunk.task.task_id] = log + chunk.text.encode()[len(log) - chunk.offset :]


class Agent:
    def __init__(self, harness: BusLeaderHarness, spool: Spool) -> None:
        (task_id,) = harness.given(running=True)
        task = harness.store.get(task_id)
        assert task
        self._task = replace(task, spec=task.spec.model_copy(update={"output_limit": 2 * MIB}))
        self.link = SlowLink()
        self.attempts = TunedAttempts()
        self.outbox = Outbox()
        queue: Any = self.link
        report = BusReport(queue, queue, "agent-1", "b")
        spooler = TunedSpooler(self.attempts, spool, self.outbox)
        self.reporter = TunedReporter(
            self.attempts, report, self.outbox, spooler, clock=SystemClock(), hurry=threading.Event()
        )
        self.attempts.report_results = self.reporter.report_results

    def start(self, task_id: str, output: bytes) -> RunningAttempt:
        (attempt,) = self.attempts.add([replace(self._task, task_id=task_id)])
        attempt.started_at -= 1
        attempt.output.write(output)
        return attempt

    def steps(self, count: int) -> None:
        for _ in range(count):
            if self.attempts.in_flight():
                with suppress(Unanswered):
                    self.reporter.step()


@pytest.fixture
def agent(harness: BusLeaderHarness, tmp_path: Path) -> Iterator[Agent]:
    with closing(Spool(tmp_path, "b")) as spool:
        yield Agent(harness, spool)


def lines(size: int, word: str = "line") -> bytes:
    """Return numbered lines of up to `size` bytes in all."""
    start = (word * 20).encode()
    return b"".join(b"%s %06d\n" % (start, number) for number in range(size // (len(start) + 8)))


@pytest.mark.parametrize(("live_steps", "word"), [(0, "line"), (5, "🙂"), (100, "line")])
def test_a_long_log_arrives_whole_although_every_fifth_send_fails(agent: Agent, live_steps: int, word: str) -> None:
    output = lines(2 * MIB, word)
    agent.link.fails_every = 5
    loud = agent.start("loud", output)
    agent.steps(live_steps)
    agent.attempts.finish(loud, success())
    agent.steps(100)
    assert agent.link.ended == ["loud"]
    assert agent.link.logs["loud"] == output
    assert agent.link.sent_bytes <= 2 * len(output)


def test_loud_tasks_hold_back_neither_small_results_nor_the_output_of_others(agent: Agent) -> None:
    agent.start("running", lines(2 * MIB))
    agent.attempts.finish(agent.start("ended", lines(2 * MIB)), success())
    agent.steps(1)
    agent.attempts.finish(agent.start("small", b"done\n"), success())
    assert agent.link.ended == ["small"]
    agent.start("quiet", b"hello\n")
    agent.steps(3)
    assert agent.link.logs["quiet"] == b"hello\n"
    assert 0 < len(agent.link.logs["running"]) < MIB
    assert 0 < len(agent.link.logs["ended"]) < MIB


def test_an_agent_that_always_has_a_loud_result_keeps_only_the_unstored_ones(agent: Agent, tmp_path: Path) -> None:
    for number in range(4):
        attempt = agent.start(f"loud-{number}", lines(2 * MIB))
        agent.attempts.finish(attempt, success())
        assert attempt.output.total == 0
        while len(agent.link.ended) < number:
            agent.steps(1)
    agent.attempts.finish(agent.start("last", lines(2 * MIB)), success())
    left = {finished.task.task_id for finished in Spool(tmp_path, "next-boot").read_unreported_results()}
    assert left == {"loud-3", "last"}


def test_a_small_result_overtakes_a_large_value(agent: Agent) -> None:
    small = agent.start("small", b"")
    agent.steps(1)

    def end_small_task() -> None:
        agent.link.while_sending = lambda: None
        agent.attempts.finish(small, success())

    agent.link.while_sending = end_small_task
    agent.attempts.finish(agent.start("large", b""), replace(success(), returned_json="1" * 200_000))
    agent.steps(1)
    assert agent.link.ended == ["small", "large"]


def test_results_that_piled_up_in_an_outage_arrive(agent: Agent) -> None:
    agent.link.fails_every = 1
    for number in range(40):
        agent.attempts.finish(agent.start(f"task-{number}", lines(50_000)), success())
    agent.link.fails_every = 5
    agent.steps(10)
    assert len(agent.link.ended) == 40


def test_the_spool_keeps_a_result_while_its_output_is_on_its_way(agent: Agent) -> None:
    agent.attempts.finish(agent.start("loud", lines(MIB)), success())
    agent.steps(2)
    assert not agent.outbox.wait_until_empty()
    agent.steps(10)
    assert agent.outbox.wait_until_empty()
