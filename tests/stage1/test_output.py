"""The output of tasks: published live, limited in size, and escaped."""

import pytest

from common.domain.status import Answer, Status
from dts_tools.lab.until import until
from tests.stage1.conftest import StartAgent
from tests.support.queue_client import QueueClient
from tests.support.servers import RedisProcess

MIB = 1 << 20
MUCH = 128 * MIB


@pytest.mark.long
def test_much_output_does_not_increase_the_agents_memory(
    server: RedisProcess, real_client: QueueClient, agents: StartAgent
) -> None:
    agent = agents(server.url).ready()
    real_client.succeeded(real_client.push("head -c 8M /dev/zero", outputLimit=MIB))
    before = agent.memory
    task_id = real_client.push(f"echo begin; head -c {MUCH} /dev/zero; echo; echo finish", timeout=60, outputLimit=MIB)
    largest = before

    def watched() -> bool:
        nonlocal largest
        largest = max(largest, agent.memory)
        return "report" in real_client.verbs(task_id)

    until(watched, 60)

    (task,) = real_client.succeeded(task_id)
    assert largest - before < 30 * MIB
    assert task.result
    assert task.result.output_bytes == MUCH + len("begin\n\nfinish\n")
    log = real_client.log(task_id)
    assert MIB <= len(log) < MIB + 100
    assert log.startswith("begin\n\0")
    assert log.endswith("\0\nfinish\n")
    assert f" {MUCH + 14 - MIB:,} bytes cut by dts " in log
    assert len(task.result.output) < 5000
    assert task.result.output.startswith("begin\n\0")
    assert task.result.output.endswith("\0\nfinish\n")


@pytest.fixture
def queue_client(shared_agent: QueueClient) -> QueueClient:
    return shared_agent


def test_output_is_published_while_the_task_runs(queue_client: QueueClient) -> None:
    task_id = queue_client.push("echo one; echo two; sleep 60", type="SHELL")
    queue_client.printed(task_id, "one\n")
    assert queue_client.task(task_id).status is Status.RUNNING
    queue_client.cancel(task_id)
    queue_client.ended(task_id)


def test_output_without_a_newline_is_published_while_the_task_runs(queue_client: QueueClient) -> None:
    task_id = queue_client.push("printf 'Password: '; sleep 60")
    queue_client.printed(task_id, "Password: ")
    queue_client.cancel(task_id)
    queue_client.ended(task_id)


def test_an_endless_line_is_limited(queue_client: QueueClient) -> None:
    task_id = queue_client.push("head -c 100000 /dev/zero | tr '\\0' x", outputLimit=2048)
    (task,) = queue_client.succeeded(task_id)
    log = queue_client.log(task_id)
    assert log.startswith("x" * 1024 + "\n")
    assert log.endswith("\n" + "x" * 1024)
    assert " 97,952 bytes cut by dts " in log
    assert task.result
    assert task.result.output_bytes == 100_000


def test_invalid_utf8_and_nul_bytes_are_kept_and_shown_as_text(queue_client: QueueClient) -> None:
    task_id = queue_client.push(r"printf 'a\377\376b\000c\n'")
    (task,) = queue_client.succeeded(task_id)
    assert queue_client.store.read_log(task_id, 1).data == b"a\xff\xfeb\0c\n"
    assert queue_client.log(task_id) == "a\ufffd\ufffdb\0c\n"
    assert task.result
    assert task.result.output == "a\ufffd\ufffdb\0c\n"
    assert task.result.output_bytes == 7


def test_random_bytes_are_limited(queue_client: QueueClient) -> None:
    task_id = queue_client.push("head -c 300000 /dev/urandom", outputLimit=100_000)
    queue_client.succeeded(task_id)
    page = queue_client.store.read_log(task_id, 1, limit=MIB)
    assert 100_000 < len(page.data) < 100_100
    assert 200_000 <= page.lost <= 200_006


def test_output_within_the_default_limit_is_complete(queue_client: QueueClient) -> None:
    task_id = queue_client.push("seq 1 300000")
    queue_client.succeeded(task_id)
    assert queue_client.log(task_id) == "".join(f"{number}\n" for number in range(1, 300_001))


def test_a_character_in_two_parts_is_decoded_correctly(queue_client: QueueClient) -> None:
    task_id = queue_client.push(r"printf '\344\273'; sleep 0.3; printf '\273\n'")
    queue_client.succeeded(task_id)
    assert queue_client.log(task_id) == "\u4efb\n"


def test_output_after_a_cancel_is_kept(queue_client: QueueClient) -> None:
    task_id = queue_client.push("trap 'echo tidied up; exit 0' TERM; echo ready; sleep 60 2>&- & wait")
    queue_client.printed(task_id, "ready\n")
    assert queue_client.cancel(task_id) is Answer.REQUESTED
    assert queue_client.ended(task_id).status is Status.CANCELLED
    assert queue_client.log(task_id) == "ready\ntidied up\n"


def test_each_attempt_has_its_own_log(queue_client: QueueClient) -> None:
    task_id = queue_client.push("echo attempt $TASK_ATTEMPT; exit 1", retries=1, retryDelay=0)
    assert queue_client.ended(task_id).attempt == 2
    assert [queue_client.log(task_id, attempt) for attempt in (1, 2)] == ["attempt 1\n", "attempt 2\n"]


@pytest.mark.long
def test_the_outputs_of_many_simultaneous_tasks_are_complete(queue_client: QueueClient) -> None:
    limit = 3 * MIB
    ids = queue_client.push_many([f"head -c {limit} /dev/zero"] * 4, outputLimit=limit)
    queue_client.succeeded(*ids)
    assert [len(queue_client.log(task_id)) for task_id in ids] == [limit] * 4
