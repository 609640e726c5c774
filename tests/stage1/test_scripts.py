"""The surroundings of a script: its interpreter, its directory, and short paths for sockets."""

import sys
from pathlib import Path

from tests.stage1.conftest import StartThreadAgent
from tests.support.queue_client import QueueClient

SOCKET = """
import multiprocessing, os
if __name__ == "__main__":
    with multiprocessing.Manager() as manager:
        print(len(os.environ["TMPDIR"]) < 60, manager.list([1, 2]))
"""


def test_scripts_run_and_their_files_are_deleted(
    thread_agents: StartThreadAgent, queue_client: QueueClient, tmp_path: Path
) -> None:
    # The first line of a script can't name a path with a space.
    (python := tmp_path / "python").symlink_to(sys.executable)
    thread_agents(agent="agent-with-a-name-that-is-as-long-as-a-name-may-be-in-a-platform")
    pushed = {
        queue_client.push('#!/bin/bash\r\n[[ "$1" == keep ]] && echo keeps\r\n', args=["keep"]): "keeps\n",
        queue_client.push(SOCKET, type="PYTHON", taskId="a-task-" + 121 * "x"): "True [1, 2]\n",
        queue_client.push("pwd", cwd="/usr"): "/usr\n",
        queue_client.push(f"#!{python}\nprint('é')", scriptEncoding="utf-8"): "é\n",
        queue_client.push("sleep 60 >/dev/null 2>&1 & sleep 60 >/dev/null 2>&1 &  # dts: ignore[background]"): "",
    }
    ended = queue_client.succeeded(*pushed)
    assert [queue_client.log(task_id) for task_id in pushed] == list(pushed.values())
    assert [task.result and task.result.background_ended for task in ended] == [0, 0, 0, 0, 2]


def test_a_stopped_agent_leaves_no_link_behind(thread_agents: StartThreadAgent, queue_client: QueueClient) -> None:
    agent = thread_agents()
    task_id = queue_client.push('dirname "$TMPDIR"')
    queue_client.succeeded(task_id)
    short = Path(queue_client.log(task_id).strip())
    assert short.exists()
    agent.stop()
    assert not short.is_symlink()
    assert not short.exists()
