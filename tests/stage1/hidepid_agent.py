"""An agent of a normal user on a machine whose /proc hides processes. test_hidden_processes.py runs it.

It starts a visible task and a hidden one, prints their pids, and freezes. Its successor prints whether they still live.
"""

import json
import os
import signal
import subprocess
import sys
import time

from common.executors.containment.process_trees import ProcessTrees
from common.executors.containment.processes import is_hidden
from stage1_mvp.agent.safety.fence_link import FenceLink, start_fence

NOBODY = 65534


def main() -> None:
    os.setgroups([])
    os.setgid(NOBODY)
    os.setuid(NOBODY)
    fence_link = start_fence()
    if fence_link.last_kill:
        say(proof=fence_link.last_kill.proof.record())
        os._exit(0)
    trees = ProcessTrees("", fence_link.fence_pid, fence_link.children_fd)
    alone = trees.has_no_orphans()
    # The first process becomes a child of the fence, and is hidden, because it is a fork of an agent.
    orphan = left_behind()
    shown = subprocess.Popen(["sleep", "60"], start_new_session=True)
    with trees.lock:
        strays = sorted(trees.unattributed_orphans())
    say(fence_hidden=is_hidden(os.getppid()), alone=alone, orphan=orphan, strays=strays, tasks=[orphan, shown.pid])
    freeze(fence_link)


def left_behind() -> int:
    """Return the pid of a process whose parent has ended."""
    reading, writing = os.pipe()
    if not (middle := os.fork()):
        if last := os.fork():
            os.write(writing, b"%d" % last)
            os._exit(0)
        signal.pause()
    os.waitpid(middle, 0)
    return int(os.read(reading, 20))


def freeze(fence_link: FenceLink) -> None:
    fence_link.send_boot_id("boot-1")
    fence_link.send_deadline(time.monotonic())
    os.kill(os.getpid(), signal.SIGSTOP)


def say(**facts: object) -> None:
    sys.stdout.write(json.dumps(facts) + "\n")
    sys.stdout.flush()


if __name__ == "__main__":
    main()
