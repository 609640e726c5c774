"""Tasks that the agent's machine can't run use up no retry, and are tried again."""

import threading
from pathlib import Path
from typing import Any

import pytest

from common.domain.result import Reason
from common.domain.status import Status
from common.features.queries.documents import agent_documents
from dts_tools.lab.until import until
from stage1_mvp.agent.safety.work_directory import WorkDirectory
from tests.stage1.conftest import StartThreadAgent
from tests.support.queue_client import QueueClient


def reports(queue_client: QueueClient, task_id: str) -> list[dict[str, Any]]:
    return [entry for entry in queue_client.store.history(task_id) if entry["verb"] == "report"]


def test_without_a_work_directory_the_agent_takes_no_task_and_says_why(
    queue_client: QueueClient, thread_agents: StartThreadAgent, tmp_path: Path
) -> None:
    (tmp_path / "file").write_text("in the way")
    thread_agents(work_dir=tmp_path / "file")
    task_id = queue_client.push("true")
    until(lambda: queue_client.verbs(task_id))
    why = until(lambda: agent_documents(queue_client.store)[0]["unready"])
    assert why == f"can't use the directory {tmp_path}/file/agent-1 (DTS_WORK_DIR): Not a directory"

    (tmp_path / "file").unlink()
    (task,) = queue_client.succeeded(task_id)
    assert (task.attempt, task.failures, task.lost) == (1, 0, 0)
    until(lambda: agent_documents(queue_client.store)[0]["state"] == "live")


@pytest.mark.long
def test_a_task_that_can_not_get_its_directory_is_given_up_without_using_a_retry(
    queue_client: QueueClient, thread_agents: StartThreadAgent, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # As if the directory had broken since the last check.
    monkeypatch.setattr(WorkDirectory, "check", lambda _: "")
    (tmp_path / "file").write_text("in the way")
    thread_agents(work_dir=tmp_path / "file", max_lost=2)
    task = queue_client.ran(content="true", retries=5)
    assert (task.status, task.attempt, task.failures) == (Status.FAILED, 2, 0)
    assert task.result
    assert task.result.reason is Reason.AGENT_ERROR
    assert "the agent's machine can't run it now: Not a directory" in reports(queue_client, task.task_id)[0]["error"]


@pytest.mark.long
def test_if_no_thread_can_be_started_the_task_is_handed_back(
    queue_client: QueueClient, thread_agents: StartThreadAgent, monkeypatch: pytest.MonkeyPatch
) -> None:
    start = threading.Thread.start
    refused: list[str] = []

    def starved(thread: threading.Thread) -> None:
        if thread.name == "slot" and len(refused) < 2:
            refused.append(thread.name)
            raise RuntimeError("can't start new thread")
        start(thread)

    monkeypatch.setattr(threading.Thread, "start", starved)
    thread_agents()
    tasks = queue_client.succeeded(*queue_client.push_many(["true"] * 4))
    assert len(refused) == 2
    assert sum(task.lost for task in tasks) >= 2
    for task in tasks:
        assert (task.attempt, task.failures) == (task.lost + 1, 0)
        assert [entry["reason"] for entry in reports(queue_client, task.task_id)[:-1]] == ["AGENT_ERROR"] * task.lost
