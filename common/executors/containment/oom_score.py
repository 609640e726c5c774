"""Makes the kernel kill tasks before the processes of dts when memory runs out.

A process inherits its oom_score_adj (proc(5)), and raising it needs no privileges. The agent raises it after the start:
doing so between fork and exec would need a slow fork, and raising its own would make the agent the victim.

A service that a task starts inherits the raised value. A program that it starts with sudo may not get it, unless the
agent runs as root.
"""

import os
from collections.abc import Iterable

from common.executors.containment.processes import proc_file

OOM_SCORE_CHECK_DELAY = 0.02
"""Seconds after a start until the agent looks for processes that were forked before their parent had the score."""
_MAX_SCORE = b"1000\n"


def raise_oom_score(pid: int) -> bool:
    """Give a process the highest score. Returns False if it has ended, or is not ours to change, like sudo."""
    try:
        file = os.open(f"/proc/{pid}/oom_score_adj", os.O_WRONLY)
        try:
            os.write(file, _MAX_SCORE)
        finally:
            os.close(file)
    except OSError:
        return False
    return True


def raise_inherited_oom_scores(pids: Iterable[int]) -> bool:
    """Raise the scores that still equal the agent's, and keep those that a task chose. Returns whether any changed."""
    own = proc_file(os.getpid(), "oom_score_adj")
    if own == _MAX_SCORE:
        return False
    raised = [raise_oom_score(pid) for pid in pids if proc_file(pid, "oom_score_adj") == own]
    return any(raised)
