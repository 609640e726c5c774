"""A joined agent's requests survive proxies, outages and refusals."""

import json
import threading
from dataclasses import replace

import pytest
from redis import Redis

from common.domain.attempt import LogChunk
from common.domain.errors import Unanswered, Unavailable
from common.domain.result import success
from common.domain.status import Status
from stage1_mvp.agent.running_tasks import RunningAttempts
from stage1_mvp.agent.safety.lease import LeaseHolder, LeaseKeeper
from stage5_ops.agents.joined.client import LONGEST_PAUSE, Backoff
from stage5_ops.agents.joined.http import Response
from stage5_ops.agents.joined.lease import GatewayLeases
from stage5_ops.agents.joined.orders import (
    BACKLOG_POLL_INTERVAL,
    BACKLOG_THRESHOLD,
    BUSY_POLL_INTERVAL,
    DesiredStatePoller,
    DesiredStateSync,
)
from stage5_ops.base.agent_api.protocol import LONGEST_WAIT
from tests.stage2.conftest import StoppedClock
from tests.stage5.agents.joined.in_process import AGENT, BOOT, INFO, Joined, ended, problem

pytestmark = pytest.mark.long

HTML = b"<html><h1>Oops</h1></html>"


@pytest.fixture
def agent(redis: Redis) -> Joined:
    made = Joined(redis)
    assert made.leases.take(AGENT, BOOT, 0, INFO)
    return made


def polling(agent: Joined, runs: RunningAttempts | None = None) -> tuple[DesiredStatePoller, DesiredStateSync]:
    orders = DesiredStateSync(agent.assigned, runs or RunningAttempts(), agent.report, threading.Event())
    return DesiredStatePoller(agent.client, BOOT, orders.follow, agent.clock), orders


@pytest.mark.parametrize(
    ("answer", "text"),
    [
        (Response(502, HTML), "HTTP 502: a proxy can't reach the server"),
        (Response(200, HTML), "did not answer like a dts server"),
        (Response(200, b'{"ok": true}'), "did not answer like a dts server"),
        (Response(403, HTML), "a proxy refuses the request"),
        (Response(404, b"[1]"), "is it the address of a dts server"),
        (Response(302, b"", "https://login.example"), "it redirects to https://login.example"),
        (problem("RATE_LIMITED", "slow\x1b[2J down"), r"HTTP 429: slow \[2J down"),
        (problem("UNAUTHENTICATED"), "does not know this agent"),
    ],
)
def test_a_result_is_kept_whatever_a_proxy_answers(agent: Joined, answer: Response, text: str) -> None:
    end = ended(agent.running("a"))
    agent.proxy = lambda _path, _body: answer
    with pytest.raises(Unavailable, match=text):
        agent.report.finished([end])
    agent.recover()
    agent.report.finished([end])
    assert agent.task("a").status is Status.SUCCESS


def test_pauses_grow_to_a_limit_and_differ_between_agents() -> None:
    backoffs = [Backoff(StoppedClock()) for _ in range(20)]
    for backoff in backoffs:
        backoff.failed()
        assert backoff.left <= 0.2
        for _ in range(10):
            backoff.failed()
    assert all(2 < backoff.left <= LONGEST_PAUSE for backoff in backoffs)
    assert len({round(backoff.left, 1) for backoff in backoffs}) > 3


def test_nothing_but_a_renewal_is_sent_during_a_pause(agent: Joined) -> None:
    task = agent.running("a")
    for _ in range(10):
        agent.client.back_off("it is away")
    agent.sent.clear()
    with pytest.raises(Unavailable, match="it is away"):
        agent.report.finished([ended(task)])
    assert agent.leases.renew(AGENT, BOOT, 0)
    assert [path for path, _ in agent.sent] == ["/agent/v1/renew"]


def test_the_deadline_counts_the_servers_lease_from_sending(agent: Joined) -> None:
    def slow(_path: str, _body: bytes) -> None:
        agent.clock.ahead += 20

    deadlines: list[float] = []
    holder, timing = LeaseHolder(AGENT, BOOT, INFO, 15), agent.leases.timing
    keeper = LeaseKeeper(
        agent.leases, holder, agent.clock, request_timeout=1, on_lost=print, on_deadline=deadlines.append, timing=timing
    )
    assert keeper.acquire(lambda _: True)
    agent.proxy, sent = slow, agent.clock.monotonic()
    keeper.step()
    assert sent + 54 <= deadlines[-1] <= agent.clock.monotonic() - 20 + 54


def test_a_new_boot_waits_for_the_lease_unless_it_proves_the_end_of_its_holder(agent: Joined) -> None:
    leases = GatewayLeases(agent.client, agent.clock)
    for doubt in ({}, {"before": BOOT, "proof": '{"by": "fence", "certain": false}'}):
        with pytest.raises(Unavailable, match="an earlier boot still has the lease"):
            leases.take(AGENT, "second-boot", 0, {**INFO, **doubt})
    proof = '{"by": "fence", "signals": [["KILL", 2]], "seconds": 0, "afterKill": 0.1}'
    assert leases.take(AGENT, "second-boot", 0, {**INFO, "before": BOOT, "proof": proof})


def test_requests_shrink_until_a_proxy_lets_them_pass(agent: Joined) -> None:
    agent.proxy = lambda _path, body: Response(413, HTML) if len(body) > 20_000 else None
    short, long = agent.running("short"), agent.running("long")
    agent.report.finished([ended(short, "s" * 30_000)])
    agent.report.finished([ended(long, "l" * 300_000)])
    assert (agent.log("short"), agent.log("long")) == (b"s" * 30_000, b"l" * 300_000)
    assert agent.task("short").status is agent.task("long").status is Status.SUCCESS


def test_a_long_log_gets_through_although_every_fourth_request_is_cut(agent: Joined) -> None:
    def cut(_path: str, _body: bytes) -> None:
        if len(agent.sent) % 4 == 0:
            raise Unanswered("cut")

    end = ended(agent.running("a", output_limit=8_000_000), "x" * 4_000_000)
    for _ in range(10):
        agent.proxy = cut
        try:
            agent.report.finished([end])
            break
        except Unavailable:
            agent.recover()
    assert (agent.task("a").status, len(agent.log("a"))) == (Status.SUCCESS, 4_000_000)


def test_the_small_parts_of_an_outage_are_sent_as_one(agent: Joined) -> None:
    tasks = agent.running("a"), agent.running("b")
    agent.report.logs([LogChunk(task, at, task.task_id) for at in range(1000) for task in tasks])
    assert (agent.log("a"), agent.log("b")) == (b"a" * 1000, b"b" * 1000)
    assert len(json.loads(agent.sent[-1][1])["chunks"]) == 2


def test_output_goes_on_after_the_store_has_lost_some(agent: Joined) -> None:
    task = agent.running("a")
    agent.report.logs([LogChunk(task, 100, "later")])
    assert b"100 bytes did not reach dts" in agent.log("a")
    assert agent.log("a")[100:] == b"later"


def test_a_refused_result_blocks_no_other_and_keeps_its_status(agent: Joined, caplog: pytest.LogCaptureFixture) -> None:
    odd = ended(agent.running("odd"), "its output", result=replace(success(), returned_json="{"))
    agent.proxy = lambda _path, body: problem("INVALID_BODY") if b"hopeless" in body else None
    agent.report.finished([ended(agent.running("hopeless")), odd, ended(agent.running("good"))])
    assert agent.task("good").status is agent.task("odd").status is Status.SUCCESS
    assert agent.log("odd") == b"its output"
    assert "a result is lost" in caplog.text


def test_polls_wait_less_than_a_proxy_allows(agent: Joined) -> None:
    cuts = []

    def cut_after_8_seconds(_path: str, body: bytes) -> None:
        wait = json.loads(body)["wait"]
        agent.clock.ahead += min(wait, 8)
        if wait > 8:
            cuts.append(wait)
            raise Unanswered("cut")

    agent.proxy, (poller, _) = cut_after_8_seconds, polling(agent)
    for _ in range(30):
        rest = poller.step()
        agent.clock.ahead += rest
    assert cuts[0] == LONGEST_WAIT
    assert len(cuts) <= 3
    agent.recover()
    agent.assign("a")
    poller.step()
    assert len(agent.assigned) == 1


def test_an_attempt_that_was_taken_back_does_not_wait_any_more(agent: Joined) -> None:
    attempt, (poller, _) = agent.assign("a"), polling(agent)
    poller.step()
    assert agent.assigned.waiting() == {attempt}
    agent.store.release_unstarted([attempt], "test")
    poller.step()
    assert not agent.assigned.waiting()


def test_a_cancellation_that_overtakes_the_start_is_not_lost(agent: Joined) -> None:
    task, runs = agent.running("a"), RunningAttempts()
    poller, orders = polling(agent, runs)
    agent.store.cancel(["a"], "test")
    poller.step()
    (run,) = runs.add([task])
    orders.step()
    assert run.cancelled.is_set()


def test_polls_pause_only_while_tasks_wait_at_the_agent(agent: Joined) -> None:
    poller, _ = polling(agent)
    assert poller.step() == 0
    agent.assign("first")
    poller.wakeup.set()
    assert poller.step() == BUSY_POLL_INTERVAL
    assert not poller.wakeup.is_set(), "that wake-up was for earlier tasks"


def test_polls_pause_for_longer_only_while_many_tasks_are_left_to_start(agent: Joined) -> None:
    poller, _ = polling(agent)
    poller.waiting = agent.assigned
    for number in range(BACKLOG_THRESHOLD + 1):
        agent.assign(f"task-{number}")
    assert poller.step() == BACKLOG_POLL_INTERVAL
    agent.inbox.take(1, 0)
    assert poller.step() == BUSY_POLL_INTERVAL
