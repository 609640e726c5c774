"""Two agents with the same id: the first one continues, and the second one ends with an error."""

from pathlib import Path

import pytest

from common.domain.errors import DuplicateAgent
from common.domain.status import Status
from common.store.keys import Keys
from dts_tools.lab.until import until
from tests.common.executors.conftest import directories_in
from tests.stage1.conftest import StartAgent, StartThreadAgent
from tests.support.queue_client import QueueClient
from tests.support.servers import RedisProcess

LEASE = 1.2


@pytest.mark.timed
@pytest.mark.long
def test_the_second_agent_ends_with_a_clear_error_and_the_first_continues(
    server: RedisProcess, real_client: QueueClient, bare_agents: StartAgent
) -> None:
    first = bare_agents(server.url).ready()
    task_id = real_client.push("touch precious; echo started; until [ -e go ]; do sleep 0.02; done; ls; pwd -P")
    real_client.printed(task_id, "started\n")
    boot = real_client.task(task_id).boot

    second = bare_agents(server.url, lease=LEASE)

    assert second.exit_code() == 1
    assert (
        "Error: another live process is agent 'agent-1'; stop it, or give this one another id with --id" in second.log
    )
    assert second.log.count("waiting: the lease of agent 'agent-1' is still held") == 1
    assert "Traceback" not in second.log
    assert first.lives
    # Its directory still exists with all its files.
    work = Path(first.home, "work", "agent-1", boot)
    (directory,) = (work / name for name in directories_in(work))
    (directory / "go").touch()
    (task,) = real_client.succeeded(task_id)
    assert (task.attempt, task.boot) == (1, boot)
    assert real_client.log(task_id) == f"started\ngo\nprecious\n{directory}\n"
    real_client.works()


@pytest.mark.long
def test_the_second_agent_takes_over_if_the_first_was_killed(
    server: RedisProcess, real_client: QueueClient, bare_agents: StartAgent
) -> None:
    first = bare_agents(server.url).ready()
    task_id = real_client.push("[ $TASK_ATTEMPT = 2 ] || exec sleep 60")
    real_client.running(task_id)
    second = bare_agents(server.url)
    second.says("waiting: the lease")
    first.kill()
    real_client.expire_lease()
    second.ready()
    assert real_client.succeeded(task_id)[0].attempt == 2


@pytest.mark.long
def test_the_second_agent_takes_over_at_once_if_the_first_was_stopped(
    server: RedisProcess, real_client: QueueClient, bare_agents: StartAgent
) -> None:
    # This lease can't expire during the test.
    first = bare_agents(server.url, lease=600).ready()
    second = bare_agents(server.url, lease=600)
    second.says("waiting: the lease")
    first.term()
    second.ready()
    assert first.exit_code() == 0
    real_client.works()


@pytest.mark.long
def test_agents_with_different_ids_can_share_a_home(
    server: RedisProcess, real_client: QueueClient, bare_agents: StartAgent, tmp_path: Path
) -> None:
    bare_agents(server.url, slots=1).ready()
    first = real_client.push(f"touch precious; echo started; until [ -e {tmp_path}/go ]; do sleep 0.05; done; ls")
    real_client.printed(first, "started\n")
    bare_agents(server.url, agent="agent-2").ready()
    second = real_client.push("true")
    assert real_client.succeeded(second)[0].agent == "agent-2"
    (tmp_path / "go").touch()
    assert real_client.succeeded(first)[0].agent == "agent-1"
    assert real_client.log(first) == "started\nprecious\n"


@pytest.mark.long
def test_agents_of_two_namespaces_can_have_the_same_id_and_home(
    server: RedisProcess, real_client: QueueClient, bare_agents: StartAgent, tmp_path: Path
) -> None:
    """Like two users who try dts in the same directory."""
    bare_agents(server.url).ready()
    first = real_client.push(f"touch precious; echo started; until [ -e {tmp_path}/go ]; do sleep 0.05; done; ls")
    real_client.printed(first, "started\n")
    dead = tmp_path / "work" / "agent-1" / "a-boot-that-is-gone"
    dead.mkdir()
    bare_agents(server.url, namespace="other:").ready()
    until(lambda: not dead.exists())
    QueueClient(server.client(), Keys("other:")).works()
    (tmp_path / "go").touch()
    (task,) = real_client.succeeded(first)
    assert task.attempt == 1
    assert real_client.log(first) == "started\nprecious\n"


def test_a_second_agent_in_the_same_process_is_refused(
    queue_client: QueueClient, thread_agents: StartThreadAgent
) -> None:
    thread_agents()
    # It waits for as long as its own lease lasts.
    second = thread_agents(lease=0.5)
    second.gone()
    assert isinstance(second.error, DuplicateAgent)
    queue_client.works()
    assert queue_client.store.counts()[Status.SUCCESS] == 1
