"""The messages about a job that separate schedules start, directly or through other jobs."""

from typing import Any

import pytest

from common.domain.result import success
from common.features.schedules.schedule import Schedule
from stage5_ops.automation.jobs.flows.followers import Followers
from stage5_ops.automation.jobs.flows.resolver import StepResolver
from stage5_ops.automation.jobs.flows.services import create_kinds
from stage5_ops.automation.notifications.failing.rule import DAY
from tests.stage5.automation.approvals.conftest import ANN, steps
from tests.stage5.automation.notifications.conftest import NotificationHarness
from tests.stage5.automation.notifications.test_failing_jobs import (
    FAILED,
    HOURLY,
    OPS,
    RECOVERED,
    Site,
    both_kinds,
    broken,
)

pytestmark = pytest.mark.long

PARAMS = {"region": {"default": "eu"}, "day": {"type": "date", "default": "today"}}


class FlowSite(Site):
    def ready(self) -> list[str]:
        resolver = StepResolver(self.store, "m1", create_kinds(self.store, "m1"))
        while self.store.promote("leader") or resolver.resolve_due():
            pass
        Followers(self.store, "m1").step()
        return super().ready()

    def job_with_schedules(self, *regions: str, **fields: Any) -> None:
        self.job(schedule=None, params=PARAMS, **fields)
        for region in regions:
            self.service.put_schedule(
                region, Schedule.of({**HOURLY, "job": "backup", "params": {"region": region}}), ANN
            )

    def only_eu_fails(self) -> list[tuple[str, str]]:
        news = []
        for task_id in self.fire():
            job = self.task(task_id).job
            assert job
            news += self.end(broken() if job.params["region"] == "eu" else success(), task_id)
        return news


@pytest.fixture
def site(harness: NotificationHarness) -> FlowSite:
    return FlowSite(harness)


@both_kinds
@pytest.mark.usefixtures("midday")
def test_a_success_by_hand_ends_the_failures_of_a_separate_schedule(site: FlowSite, kind: str) -> None:
    site.job_with_schedules("eu", kind=kind)
    assert (site.scheduled(broken()), site.by_hand(success()), site.failing()) == (FAILED, RECOVERED, [])
    assert site.body["data"]["failures"] == 1
    assert (site.scheduled(broken()), site.by_hand(broken(), day="2027-01-15")) == (FAILED, FAILED)
    assert site.by_hand(success(), day="2027-01-15") == RECOVERED
    assert (site.scheduled(broken()), site.scheduled(broken()), site.failing()) == (FAILED, [], ["eu"])


@pytest.mark.parametrize(("notify", "expected"), [(OPS, RECOVERED), (None, [])])
def test_a_separate_schedule_ends_a_failure_by_hand(site: FlowSite, notify: str | None, expected: object) -> None:
    site.job_with_schedules("eu", notify=notify)
    site.by_hand(broken(), day="2020-01-01")
    assert site.failing() == ["backup"]
    assert (site.scheduled(success()), site.scheduled(success()), site.failing()) == (expected, [], [])


def test_a_success_with_other_parameters_ends_no_failure(site: FlowSite) -> None:
    site.job_with_schedules("eu", "us")
    assert (site.only_eu_fails(), site.by_hand(success(), region="us"), site.only_eu_fails()) == (FAILED, [], [])
    assert (site.by_hand(broken(), region="asia"), site.only_eu_fails()) == (FAILED, [])
    assert site.failing() == ["backup", "eu"]
    assert (site.by_hand(success(), region="asia"), site.failing()) == (RECOVERED, ["eu"])
    assert (site.only_eu_fails(), site.only_eu_fails()) == (FAILED, [])


@both_kinds
def test_the_follower_of_a_schedule_reports_its_failures_once_a_day(site: FlowSite, kind: str) -> None:
    site.job("load")
    site.job(kind=kind, schedule=None, after={"job": "load"})
    for seconds, expected in ((0, FAILED), (0, []), (DAY, FAILED), (0, [])):
        site.scheduled(success())
        site.harness.now += seconds
        assert site.end(broken()) == expected
    site.start("load")
    assert (site.end(success()), site.end(broken())) == ([], FAILED)
    assert (site.scheduled(success()), site.end(success())) == ([], RECOVERED)


def test_the_child_runs_of_a_schedule_count_for_each_step(site: FlowSite) -> None:
    site.put("backup", workflow=steps(dump={}), params=PARAMS, notify=OPS)
    tasks = {region: {"job": "backup", "params": {"region": region}} for region in ("eu", "us")}
    site.put("all", workflow={"tasks": tasks}, schedule=HOURLY)
    assert (site.only_eu_fails(), site.only_eu_fails(), site.by_hand(success())) == (FAILED, [], RECOVERED)
    assert (site.only_eu_fails(), site.scheduled(success()), site.scheduled(success())) == (FAILED, RECOVERED, [])
