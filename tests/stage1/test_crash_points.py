"""Kills an agent at each crash point of stage 1. At some it is frozen longer than its lease, or loses an answer."""

from pathlib import Path

import pytest

from tests.stage1.conftest import StartAgent
from tests.stage1.crashing import POINTS, survives
from tests.support.queue_client import QueueClient
from tests.support.servers import RedisProcess

LONG, TIMED = pytest.mark.long, pytest.mark.timed
OF_GUARDS = ("push-received", "push-stored", "output-read", "end-spooled", "end-reported")
"""The points at which a kill shows that a check of guards.py is missing."""
FAILURES = (
    *(pytest.param("kill", point, marks=() if point in OF_GUARDS else LONG) for point in POINTS),
    # Simulated clusters do this at all other points, see tests/simulation.
    *(pytest.param("freeze", point, marks=(LONG, TIMED)) for point in ("output-read", "end-reported")),
    pytest.param("lose", "start-granted"),
    *(pytest.param("lose", point, marks=LONG) for point in ("push-stored", "end-reported")),
)


@pytest.mark.parametrize(("action", "point"), FAILURES)
def test_a_crash_loses_no_task_and_causes_no_overlap(
    point: str, action: str, server: RedisProcess, real_client: QueueClient, agents: StartAgent, tmp_path: Path
) -> None:
    survives(point, action, server, real_client, agents, tmp_path)


@LONG
@pytest.mark.parametrize(("action", "point"), FAILURES)
def test_a_crash_of_a_tuned_agent_loses_no_task_and_causes_no_overlap(
    point: str, action: str, server: RedisProcess, real_client: QueueClient, agents: StartAgent, tmp_path: Path
) -> None:
    survives(point, action, server, real_client, agents, tmp_path, tuning="on")
