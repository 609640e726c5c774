"""Kills all processes with a given mark in their environment."""

import logging
from collections.abc import Mapping

from common.executors.containment.processes import all_pids, has_variables, kill
from common.executors.containment.stale_groups import KILL_TIMEOUT

log = logging.getLogger("dts.executors")

_MAX_KILL_ROUNDS = 10


def kill_by_environment(mark: Mapping[str, str], except_pid: int) -> int:
    """Kill every process that was started with `mark` in its environment, until none is found. Blocks for some seconds.

    Returns their number. It also finds processes that left their session with `setsid`, unless they changed their
    environment too.
    """
    killed: set[int] = set()
    for _ in range(_MAX_KILL_ROUNDS):
        # A process can escape the search by forking at that moment, so repeat it until none is left.
        found = [pid for pid in all_pids() if pid != except_pid and has_variables(pid, mark)]
        if not found:
            return len(killed)
        killed.update(found)
        kill(found, KILL_TIMEOUT)
    log.warning("processes with the mark %s keep reappearing after %d kills", dict(mark), _MAX_KILL_ROUNDS)
    return len(killed)
