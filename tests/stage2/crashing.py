"""Triggers a failure of a process at a crash point. Then every task must end, and all records must agree.

A whole stage runs a small load whose tasks write a journal.
"""

import os
import signal
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

import pytest

from common.lab.cluster.cluster import Cluster
from common.lab.task_processes import task_processes
from common.lab.until import until
from common.transports.redis.client import connect
from tests.borrowing import keys_of
from tests.conftest import StandingStages
from tests.stage1.desk import Desk
from tests.stage1.journal import Journal
from tests.stage1.judging import breaches

T = 1.5
MAX_LOST = 3
WITHIN = 120.0
SETTINGS = {
    "DTS_LEASE": str(T),
    "DTS_SESSION": str(T),
    "DTS_GRACE": "0.3",
    "DTS_SLOTS": "3",
    "DTS_MAX_LOST": str(MAX_LOST),
}


def crash_points(quick: str = "", profile: str = "real", **acts: str) -> Any:
    """Parametrize a test with action, point and profile.

    Args:
        quick: points at which a process is killed on the embedded profile.
        profile: the profile of the long tests.
        acts: points for them, by action: kill, freeze or lose.
    """
    found = [pytest.param("kill", point, "embedded", id=f"kill-{point}") for point in quick.split()]
    for action, points in acts.items():
        found += [
            pytest.param(action, point, profile, id=f"{action}-{point}-{profile}", marks=pytest.mark.long)
            for point in points.split()
        ]
    return pytest.mark.parametrize(("action", "point", "profile"), found)


def survives(point: str, action: str, home: Path, there: StandingStages, stage: tuple[str, str]) -> None:
    """Trigger the failure, and check that no task is lost, runs twice at once, or runs too often.

    `stage` is its number and the profile. Stage 3 has no start gate, so every assigned attempt may start.
    """
    journal, reached = Journal(home), home / "reached"
    with (
        there(*stage, SETTINGS).played(f"{point}:{action}:{reached}") as cluster,
        closing(connect(cluster.redis_url)) as redis,
    ):
        person = Desk(redis, keys_of(cluster))
        ids = person.push_many([f"echo hello; {journal.task(0.2)}"] * 8)
        pid = int(until(lambda: reached.exists() and reached.read_text(), WITHIN, what=f"{point} to be reached"))
        if action == "freeze":
            until(lambda: _goes_on_without(person, cluster, pid), WITHIN, every=0.2, what="other tasks to continue")
            # The fence may have ended the process.
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGCONT)
        ids += person.push_many([journal.task()] * 2)
        person.succeeded(*ids, within=WITHIN)

        person.settled("leader")
        journal.check()
        assert breaches(person, journal, ids, max_lost=MAX_LOST, gate=stage[0] != "3") == []
        assert task_processes(cluster._home.path) == []


def _goes_on_without(person: Desk, cluster: Cluster, pid: int) -> bool:
    """Return whether all running tasks have ended or belong to other agents, although the process is frozen."""
    (task_id,) = person.push_many(["true"])
    person.succeeded(task_id, within=WITHIN)
    frozen = [member for member in cluster.members() if pid in (member.pid, member.body.pid)]
    if not frozen or frozen[0].role != "agent":
        return True
    return str(person.redis.hget(person.keys.agent(frozen[0].name), "pid") or "") != str(pid)
