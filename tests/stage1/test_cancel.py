"""Cancelling tasks: at once before their start, soon while they run."""

import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from common.domain.result import Reason
from common.domain.status import Answer, Status
from dts_tools.lab.until import until
from stage1_mvp.agent.control import CancelListener
from tests.conftest import OwnRedis
from tests.stage1.processes import gone
from tests.stage1.thread_agent import ThreadAgent, settings_of
from tests.support.queue_client import QueueClient

NEVER = 300
"""A wait in seconds that no test outlasts."""


@pytest.fixture
def queue_client(shared_agent: QueueClient) -> QueueClient:
    return shared_agent


@pytest.fixture
def patient(own_redis: OwnRedis, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[QueueClient]:
    """An agent that learns of cancellations only from its channel, and whose grace period does not end."""
    create = CancelListener.__init__

    def without_checks(listener: CancelListener, *args: Any, **options: Any) -> None:
        create(listener, *args, **options)
        listener._next_poll_at = float("inf")

    # Not POLL_INTERVAL, which the shared agent reads too.
    monkeypatch.setattr(CancelListener, "__init__", without_checks)
    server = own_redis()
    queue_client, agent = QueueClient(server.client()), ThreadAgent(settings_of(tmp_path, grace=NEVER), server.client)
    agent.start()
    until(lambda: listeners(queue_client))
    queue_client.works()
    yield queue_client
    agent.stop()


def test_a_waiting_task_is_cancelled_at_once_and_never_starts(queue_client: QueueClient) -> None:
    running = [queue_client.push("sleep 60") for _ in range(4)]
    for task_id in running:
        queue_client.running(task_id)
    waiting = queue_client.push("true")
    queue_client.reached(waiting, Status.PENDING)

    assert queue_client.cancel(waiting) is Answer.OK
    assert queue_client.task(waiting).status is Status.CANCELLED
    for task_id in running:
        assert queue_client.cancel(task_id) is Answer.REQUESTED
    for task_id in running:
        queue_client.ended(task_id)
    queue_client.works()
    assert queue_client.verbs(waiting) == ["submit", "cancel"]


def test_a_running_task_with_an_invalid_field_can_be_cancelled(queue_client: QueueClient) -> None:
    task_id = queue_client.push("echo $$; exec sleep 60")
    pid = queue_client.pid_of(task_id)
    queue_client.redis.hset(queue_client.keys.task(task_id), "timeout", "an hour")
    assert queue_client.cancel(task_id) is Answer.REQUESTED
    until(lambda: gone(pid))
    queue_client.redis.hset(queue_client.keys.task(task_id), "timeout", 3600)
    assert queue_client.ended(task_id).status is Status.CANCELLED


@pytest.mark.long
def test_a_running_task_is_ended_without_waiting_for_a_check_or_the_grace_period(patient: QueueClient) -> None:
    task_id = patient.push(f"echo $$; exec sleep {NEVER}")
    pid = patient.pid_of(task_id)

    assert patient.cancel(task_id) is Answer.REQUESTED

    task = patient.ended(task_id)
    assert task.status is Status.CANCELLED
    assert task.result
    assert task.result.reason is Reason.CANCELLED
    assert task.attempt == 1
    assert gone(pid)


@pytest.mark.long
def test_a_task_can_clean_up_during_the_grace_period(patient: QueueClient, tmp_path: Path) -> None:
    go = tmp_path / "go"
    clean_up = f"echo asked; until [ -e {go} ]; do sleep 0.05; done; echo cleaned; exit"
    task_id = patient.push(f"trap '{clean_up}' TERM; echo $$; while :; do sleep 0.05; done")
    patient.pid_of(task_id)

    patient.cancel(task_id)

    patient.printed(task_id, "asked\n")
    assert patient.task(task_id).status is Status.RUNNING
    go.touch()
    assert patient.ended(task_id).status is Status.CANCELLED
    assert patient.log(task_id).endswith("cleaned\n")


def test_a_task_that_ignores_sigterm_is_killed_after_the_grace_period(queue_client: QueueClient) -> None:
    task_id = queue_client.push("trap '' TERM; echo $$; while :; do sleep 0.05; done")
    pid = queue_client.pid_of(task_id)

    queue_client.cancel(task_id)

    assert queue_client.ended(task_id).status is Status.CANCELLED
    assert gone(pid)


def test_processes_in_another_session_end_with_their_task(queue_client: QueueClient) -> None:
    task_id = queue_client.push("trap '' TERM; setsid sh -c 'echo $$; exec sleep 60' & wait; wait")
    pid = queue_client.pid_of(task_id)
    queue_client.cancel(task_id)
    queue_client.ended(task_id)
    assert gone(pid)


def test_a_task_that_succeeds_in_spite_of_a_cancel_is_cancelled(queue_client: QueueClient) -> None:
    task_id = queue_client.push("trap 'exit 0' TERM; echo $$; while :; do sleep 0.05; done")
    queue_client.pid_of(task_id)
    queue_client.cancel(task_id)
    assert queue_client.ended(task_id).status is Status.CANCELLED


def test_a_cancelled_task_is_not_retried(queue_client: QueueClient) -> None:
    task_id = queue_client.push("trap 'exit 1' TERM; echo $$; while :; do sleep 0.05; done", retries=5, retryDelay=0)
    queue_client.pid_of(task_id)
    queue_client.cancel(task_id)
    task = queue_client.ended(task_id)
    assert (task.status, task.attempt) == (Status.CANCELLED, 1)


def test_an_ended_task_can_not_be_cancelled(queue_client: QueueClient) -> None:
    task = queue_client.ran()
    assert queue_client.cancel(task.task_id) is Answer.TERMINAL
    assert queue_client.task(task.task_id) == task


def test_an_unknown_task_can_not_be_cancelled(queue_client: QueueClient) -> None:
    assert queue_client.cancel("nobody-knows") is Answer.NOT_FOUND


def test_cancelling_again_changes_nothing(queue_client: QueueClient) -> None:
    task_id = queue_client.push("trap '' TERM; echo $$; while :; do sleep 0.05; done")
    queue_client.pid_of(task_id)
    assert [queue_client.cancel(task_id) for _ in range(3)] == [Answer.REQUESTED, Answer.SAME, Answer.SAME]
    assert queue_client.ended(task_id).status is Status.CANCELLED
    assert queue_client.cancel(task_id) is Answer.SAME


def test_many_tasks_are_cancelled_at_once(queue_client: QueueClient) -> None:
    ids = [queue_client.push("sleep 60") for _ in range(4)]
    for task_id in ids:
        queue_client.running(task_id)
    assert queue_client.store.cancel(ids, "person") == [Answer.REQUESTED] * 4
    assert {queue_client.ended(task_id).status for task_id in ids} == {Status.CANCELLED}


@pytest.mark.long
def test_a_cancel_request_is_found_without_its_notification(queue_client: QueueClient) -> None:
    task_id = queue_client.push("sleep 60")
    queue_client.running(task_id)
    queue_client.redis.hset(queue_client.keys.task(task_id), "cancelRequested", 1)
    assert queue_client.ended(task_id).status is Status.CANCELLED


@pytest.mark.long
def test_a_cancel_request_is_found_while_other_notifications_arrive(queue_client: QueueClient) -> None:
    task_id = queue_client.push("sleep 60")
    queue_client.running(task_id)
    under_way, over = threading.Event(), threading.Event()

    def chatter() -> None:
        while not over.wait(0.005):
            with queue_client.redis.pipeline(transaction=False) as pipe:
                for _ in range(20):
                    pipe.publish(queue_client.keys.control("agent-1"), "somebody-else")
                pipe.execute()
            under_way.set()

    chattering = threading.Thread(target=chatter)
    chattering.start()
    under_way.wait()
    try:
        queue_client.redis.hset(queue_client.keys.task(task_id), "cancelRequested", 1)
        assert queue_client.ended(task_id).status is Status.CANCELLED
    finally:
        over.set()
        chattering.join()


@pytest.mark.long
def test_invalid_notifications_are_ignored(patient: QueueClient, caplog: pytest.LogCaptureFixture) -> None:
    """On a server of its own, because a channel reaches the agents of all databases."""
    task_id = patient.running(patient.push(f"sleep {NEVER}")).task_id
    for garbage in ("", "x" * 100_000, b"\xff\0\n", "a:history"):
        assert patient.redis.publish(patient.keys.control("agent-1"), garbage) == 1
    patient.cancel(task_id)
    assert patient.ended(task_id).status is Status.CANCELLED
    assert "Traceback" not in caplog.text


@pytest.mark.long
def test_a_broken_control_connection_is_opened_again(patient: QueueClient) -> None:
    task_id = patient.running(patient.push(f"sleep {NEVER}")).task_id
    assert patient.redis.client_kill_filter(_type="pubsub")
    until(lambda: listeners(patient))
    patient.cancel(task_id)
    assert patient.ended(task_id).status is Status.CANCELLED


@pytest.mark.long
def test_a_task_is_cancelled_while_the_control_connection_is_broken(own_redis: OwnRedis, tmp_path: Path) -> None:
    server = own_redis()
    queue_client = QueueClient(server.client())
    agent = ThreadAgent(settings_of(tmp_path), server.client)
    agent.start()
    try:
        task_id = queue_client.running(queue_client.push(f"sleep {NEVER}")).task_id
        until(lambda: listeners(queue_client))
        assert queue_client.redis.client_kill_filter(_type="pubsub")
        # No agent receives this notification.
        queue_client.cancel(task_id)
        assert queue_client.ended(task_id).status is Status.CANCELLED
    finally:
        agent.stop()


def listeners(queue_client: QueueClient) -> int:
    (answer,) = queue_client.redis.pubsub_numsub(queue_client.keys.control("agent-1"))
    return int(answer[1])
