"""The chaos run and the notifications agree on what a row of runs is."""

from pathlib import Path

import pytest

from common.domain.attempt import FinishedAttempt, LogChunk
from common.domain.result import success
from dts_tools.doctor.history.fault_periods import FaultPeriods
from stage5_ops.automation.jobs.operations import StoreJobs
from tests.chaos.messages.outcomes import read_outcomes
from tests.chaos.messages.rule import Facts, Message, missing_messages
from tests.stage5.automation.notifications import conftest
from tests.stage5.automation.notifications.test_failing_jobs import OPS, Site
from tests.support.journal import Journal

pytestmark = pytest.mark.long

harness = conftest.harness


def test_a_late_report_counts_when_it_arrives(harness: conftest.NotificationHarness, tmp_path: Path) -> None:
    harness.set(notify_url=OPS)
    site = Site(harness)
    site.job(notify=None, schedule=None)
    site.jobs = StoreJobs.on(harness.service)
    late = site.run(site.start("backup"))
    harness.now += 4
    warned = success().warn("lost", "a file")
    assert site.by_hand(warned) == [("warning", "")]
    harness.now += 4
    site.store.report([FinishedAttempt(late, warned, LogChunk(late, 0, ""), seconds=1)], late.agent)
    assert site.task(late.task_id).finished_at < site.task(site.last).finished_at
    assert site.news() == []
    facts = Facts(0, FaultPeriods(), list(read_outcomes(site.store, Journal(tmp_path))))
    assert len(facts.outcomes) == 2
    assert list(missing_messages(facts, [Message("warning", site.last, 0, 0)])) == []
