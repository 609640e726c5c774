"""A short run of the chaos script, and tests of its checks."""

from pathlib import Path

import pytest
from click.testing import CliRunner

from tests.stage1.chaos.__main__ import chaos
from tests.stage1.chaos.faults import FaultResult
from tests.stage1.chaos.verdict import check_run, late
from tests.stage1.conftest import StartAgent
from tests.support.journal import Journal
from tests.support.queue_client import QueueClient
from tests.support.servers import RedisProcess


@pytest.mark.needs("redis-server")
@pytest.mark.timed
@pytest.mark.long
@pytest.mark.usefixtures("server")
def test_a_kill_and_a_freeze_cause_no_violation() -> None:
    shown = CliRunner().invoke(
        chaos, ["--kills", "1", "--freezes", "1", "--lease", "1", "--slack", "20", "--seed", "3"]
    )
    assert shown.exit_code == 0, shown.output
    assert "0 lost, 0 overlapping runs, 0 violations" in shown.output


def test_a_late_restart_is_reported() -> None:
    assert late(FaultResult("agent killed", 0.01, 1.0, 0.5, 1.9), limit=2.0) == []
    (violations,) = late(FaultResult("agent killed", 0.01, 1.0, 0.5, 2.1), limit=2.0)
    assert "ran again 2.10 s after it was back, not within 2 s" in violations


@pytest.mark.long
def test_contradictions_in_the_records_are_reported(
    server: RedisProcess, real_client: QueueClient, agents: StartAgent, tmp_path: Path
) -> None:
    agents(server.url).ready()
    journal, notes = Journal(tmp_path), tmp_path / "journal"
    good, failed = real_client.push(journal.task()), real_client.push("false")
    real_client.succeeded(good)
    real_client.ended(failed)

    verdict = check_run(real_client, journal, [good], home=tmp_path, max_lost=3)
    assert (verdict.tasks, verdict.starts, verdict.lost, verdict.wrong) == (1, 1, 0, [])

    verdict = check_run(real_client, journal, [good, failed], home=tmp_path, max_lost=3)
    assert verdict.lost == 1
    assert failed in "\n".join(verdict.wrong)

    with notes.open("a") as file:
        file.write(f"start {good} 1 1 0.0\noverlap {good} 2 1 0.0\ndaemon {good} 1 1 9e9\n")
    verdict = check_run(real_client, journal, [good], home=tmp_path, max_lost=3)
    assert verdict.overlaps == 1
    violations = "\n".join(verdict.wrong)
    assert f"I6 {good}: attempt 1 was started 2 times" in violations
    assert f"I7 {good}: attempt 2 overlaps another" in violations
    assert "1 processes of tasks are left" in violations
