"""An agent never goes on without its fence, even if that dies before the first boot."""

import socket
import subprocess
import sys
import threading

from stage1_mvp.agent.safety.fence_link import FenceLink

WAITING_AGENT = """
import threading
from stage1_mvp.agent.safety.fence_link import start_fence
start_fence()
print("waiting", flush=True)
threading.Event().wait(60)
"""
STOPPED_AT_ONCE = """
import os, signal, threading
from stage1_mvp.agent.safety.fence import Fence

def stop_while_the_agent_is_forked():
    fence = Fence()
    os.kill(os.getpid(), signal.SIGTERM)
    code = fence.run()
    if not isinstance(code, int):
        threading.Event().wait(20)
        code = 0
    os._exit(code)

for _ in range(50):
    pid = os.fork() or stop_while_the_agent_is_forked()
    assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == 128 + signal.SIGTERM
"""


def test_an_action_that_is_set_after_the_death_of_the_fence_is_still_called() -> None:
    fence, agent = socket.socketpair()
    with agent:
        link, first, second = FenceLink(agent), threading.Event(), threading.Event()
        link.on_disconnect(first.set)
        fence.close()
        assert first.wait(30)
        link.on_disconnect(second.set)
        assert second.is_set()


def test_an_agent_that_still_waits_for_its_first_boot_ends_with_its_fence() -> None:
    with subprocess.Popen([sys.executable, "-c", WAITING_AGENT], stdout=subprocess.PIPE) as fence:
        assert fence.stdout
        assert fence.stdout.readline() == b"waiting\n"
        fence.kill()
        # The pipe closes when the agent has ended.
        fence.communicate(timeout=30)


def test_a_stop_signal_is_not_lost_while_the_fence_forks_its_agent() -> None:
    assert subprocess.run([sys.executable, "-c", STOPPED_AT_ONCE], timeout=60, check=False).returncode == 0
