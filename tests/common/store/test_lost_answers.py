"""After a lost answer, every verb can be repeated: it is carried out once, and the caller learns that."""

import hashlib
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from common.domain.attempt import Attempt, FinishedAttempt, LogChunk
from common.domain.errors import Unanswered
from common.domain.result import Reason, failure
from common.domain.status import Answer, Status
from common.domain.task import Submission
from common.store.assign import Assignment
from common.store.leases import Leases
from common.store.scripts import source
from common.store.tasks import TaskStore
from tests.support.lossy_proxy import LossyProxy, lossy_proxy
from tests.support.servers import USUAL, RedisProcess
from tests.support.store_invariants import assert_consistent
from tests.support.task_driver import AGENT, BOOT, EPOCH, TaskDriver

Ask = Callable[[TaskStore, TaskDriver], Any]


def end(driver: TaskDriver) -> FinishedAttempt:
    task = driver.task("t")
    return FinishedAttempt(task, failure(Reason.EXIT_CODE, "no", exit_code=1), LogChunk(task, 0, "output"))


VERBS: dict[str, tuple[Status | None, Ask, Any]] = {
    # The verb, its initial state, how it is called, and the answer to the second call.
    "submit": (
        None,
        lambda store, driver: store.submit([Submission.of(task_id="t", content="true")], "x", driver.ids)[0].answer,
        Answer.SAME,
    ),
    "assign": (
        Status.PENDING,
        lambda store, _: store.assign([Assignment("t", AGENT, BOOT)], "leader", EPOCH)[0],
        (Answer.SAME, 1),
    ),
    "dispatched": (
        Status.SCHEDULED,
        lambda store, _: store.mark_dispatched([Attempt("t", 1)], "leader", EPOCH)[0],
        Answer.SAME,
    ),
    "start": (Status.DISPATCHED, lambda store, _: store.start([Attempt("t", 1)], AGENT, BOOT)[0][0], Answer.SAME),
    "report": (
        Status.RUNNING,
        lambda store, driver: store.report([end(driver)], AGENT)[0],
        (Answer.SAME, Status.PENDING),
    ),
    "requeue": (
        Status.RUNNING,
        lambda store, driver: store.requeue([driver.task("t")], "STUCK", "leader", EPOCH)[0],
        (Answer.SAME, Status.PENDING),
    ),
    "cancel": (Status.SCHEDULED, lambda store, _: store.cancel(["t"], "x")[0], Answer.SAME),
    "retry": (Status.CANCELLED, lambda store, _: store.retry(["t"], "x")[0], Answer.SAME),
    "log": (
        Status.RUNNING,
        lambda store, driver: store.log([LogChunk(driver.task("t"), 0, "output")], AGENT)[0],
        Answer.OK,
    ),
}


@pytest.fixture
def server(shared_servers: Callable[[str], RedisProcess]) -> Iterator[RedisProcess]:
    server = shared_servers(USUAL)
    server.empty()
    yield server
    server.empty()


@pytest.fixture
def driver(server: RedisProcess) -> TaskDriver:
    redis = server.client()
    return TaskDriver(TaskStore(redis), Leases(redis, TaskStore(redis).keys))


@pytest.fixture
def proxy(server: RedisProcess) -> Iterator[LossyProxy]:
    with lossy_proxy(server) as proxy:
        yield proxy


def lose(verb: str, server: RedisProcess, proxy: LossyProxy) -> None:
    # Load the scripts first, so that the call itself is lost, and not the search for the script.
    server.client().script_load(source(verb))
    proxy.lose_the_answer_to(hashlib.sha1(source(verb).encode()).hexdigest().encode())


@pytest.mark.parametrize("verb", VERBS)
def test_a_repeated_verb_is_carried_out_once(
    verb: str, server: RedisProcess, proxy: LossyProxy, driver: TaskDriver
) -> None:
    before, ask, answer = VERBS[verb]
    store = TaskStore(proxy.client(repeats=0))
    if before:
        driver.reach(before, task_id="t", retries=1)
    lose(verb, server, proxy)
    with pytest.raises(Unanswered) as raised:
        ask(store, driver)
    assert raised.value.may_have_happened
    history = store.history("t")
    assert ask(store, driver) == answer
    assert store.history("t") == history
    assert_consistent(server.client(), store.keys)


@pytest.mark.parametrize("verb", VERBS)
def test_a_normal_client_repeats_automatically(
    verb: str, server: RedisProcess, proxy: LossyProxy, driver: TaskDriver
) -> None:
    before, ask, answer = VERBS[verb]
    store = TaskStore(proxy.client())
    if before:
        driver.reach(before, task_id="t", retries=1)
    lose(verb, server, proxy)
    assert ask(store, driver) == answer
    assert proxy.lost == 1


def test_a_claim_with_a_lost_answer_is_found_in_the_store(
    server: RedisProcess, proxy: LossyProxy, driver: TaskDriver
) -> None:
    driver.submit(task_id="t")
    store = TaskStore(proxy.client(blocking=True))
    lose("claim", server, proxy)
    with pytest.raises(Unanswered):
        store.claim(AGENT, BOOT, 10)
    assert store.claim(AGENT, BOOT, 10) == []
    (granted,) = store.in_status(Status.RUNNING, 10)
    assert (granted.task_id, granted.attempt, granted.boot) == ("t", 1, BOOT)


def test_a_lease_with_a_lost_answer_is_held(server: RedisProcess, proxy: LossyProxy) -> None:
    leases = Leases(proxy.client(repeats=0), TaskStore(server.client()).keys)
    lose("lease", server, proxy)
    with pytest.raises(Unanswered):
        leases.take("agent-2", "boot-2", 60, {})
    assert leases.take("agent-2", "boot-2", 60, {})
    assert not leases.take("agent-2", "boot-3", 60, {})
