"""Intake: pushed messages become tasks at once and in order, with other keys in Redis, and with a full queue."""

import json
from collections.abc import Callable
from pathlib import Path

import pytest

from common.domain.status import Status
from common.store.keys import Keys
from dts_tools.lab.until import until
from tests.stage1.conftest import StartThreadAgent
from tests.stage1.thread_agent import ThreadAgent, settings_of
from tests.support.queue_client import QueueClient
from tests.support.servers import RedisServer


def test_if_the_queue_is_full_messages_stay_until_there_is_room(
    queue_client: QueueClient, thread_agents: StartThreadAgent, caplog: pytest.LogCaptureFixture
) -> None:
    ids = queue_client.push_many(["sleep 0.02"] * 9)
    thread_agents(slots=1, pending_bound=3)
    until(lambda: "pushed tasks wait: the task queue is full" in caplog.text)
    assert queue_client.store.counts()[Status.PENDING] <= 3
    assert [task.attempt for task in queue_client.succeeded(*ids)] == [1] * 9
    until(lambda: "the task queue has room again" in caplog.text)
    assert caplog.text.count("pushed tasks wait") == 1
    queue_client.settled()


@pytest.mark.long
def test_messages_that_wait_for_room_are_not_lost_when_the_agent_stops(
    queue_client: QueueClient, thread_agents: StartThreadAgent
) -> None:
    ids = queue_client.push_many(["sleep 0.02"] * 5)
    agent = thread_agents(slots=1, pending_bound=1)
    queue_client.ended(ids[0])
    agent.tell()
    agent.gone()
    thread_agents()
    queue_client.succeeded(*ids)
    queue_client.settled()


def test_with_a_namespace_other_keys_are_not_touched(
    redis_at: RedisServer, queue_client: QueueClient, thread_agents: StartThreadAgent
) -> None:
    ours = QueueClient(redis_at.client(), Keys("{s1}:"))
    foreign = queue_client.push("true")
    queue_client.redis.set("somebody", "else")
    thread_agents(namespace="{s1}:", ready=False)
    task = ours.ran(content="echo hi")
    assert task.status is Status.SUCCESS
    ours.push_raw("bad")
    ours.buried()
    assert queue_client.redis.lrange("queue:tasks", 0, -1) == [json.dumps({"taskId": foreign, "content": "true"})]
    others = {str(key) for key in queue_client.redis.scan_iter() if not str(key).startswith("{s1}:")}
    assert others == {"queue:tasks", "somebody"}


@pytest.mark.long
def test_it_works_on_the_embedded_server(redis_of: Callable[[str], RedisServer], tmp_path: Path) -> None:
    embedded = redis_of("embedded")
    queue_client, agent = QueueClient(embedded.client()), ThreadAgent(settings_of(tmp_path), embedded.client)
    agent.start()
    queue_client.succeeded(*queue_client.push_many(["echo hi"] * 10))
    cancelled = queue_client.push("sleep 60")
    queue_client.running(cancelled)
    queue_client.cancel(cancelled)
    assert queue_client.ended(cancelled).status is Status.CANCELLED
    queue_client.settled()
    agent.stop()
