"""A run with other parameters neither hides nor ends the failures of a schedule."""

import json
from typing import Any

import pytest

from common.domain.result import success
from common.features.schedules.schedule import Schedule
from stage5_ops.automation.notifications.delivery.lines import message_lines
from tests.stage5.automation.approvals.conftest import ANN, steps
from tests.stage5.automation.notifications.conftest import NotificationHarness
from tests.stage5.automation.notifications.test_branches import FlowSite
from tests.stage5.automation.notifications.test_failing_jobs import (
    FAILED,
    HOURLY,
    OPS,
    RECOVERED,
    REMINDED,
    both_kinds,
    broken,
)

pytestmark = pytest.mark.long

PARAMS = {
    "region": {"default": "eu"},
    "dry": {"type": "boolean", "default": False},
    "day": {"type": "date", "optional": True},
    "days": {"type": "list", "of": "date", "default": ["today"]},
}


class Site(FlowSite):
    def schedule(self, name: str, job: str, region: str) -> None:
        self.service.put_schedule(name, Schedule.of({**HOURLY, "job": job, "params": {"region": region}}), ANN)

    def follower_of(self, *regions: str, kind: str = "task") -> None:
        self.job("load", schedule=None, params=PARAMS)
        after = {"job": "load", "params": {"region": {"from": "region"}}}
        self.job(kind=kind, schedule=None, params=PARAMS, after=after)
        for region in regions:
            self.schedule(region, "load", region)

    def follow(self, failing: str = "") -> list[tuple[str, str]]:
        """Let the schedules start the follower, which fails for one region."""
        news = self.scheduled(success())
        for task_id in self.ready():
            job = self.task(task_id).job
            assert job
            news += self.end(broken() if job.params["region"] == failing else success(), task_id)
        return news

    def records(self) -> list[str]:
        return [str(name) for name in self.redis.hkeys("job:backup") if str(name).startswith("notified")]

    def store_as_earlier_release(self) -> None:
        """It had one record for all runs of a job, without `params`."""
        records = [json.loads(str(self.redis.hget("job:backup", name))) for name in self.records()]
        (record,) = (record for record in records if record["failures"])
        record.pop("params", None)
        self.redis.hdel("job:backup", "failingBranches", *self.records())
        self.redis.hset("job:backup", "notified", json.dumps(record))


@pytest.fixture
def site(harness: NotificationHarness) -> Site:
    return Site(harness)


@pytest.mark.parametrize("params", [{}, {"region": "typo"}])
def test_a_failure_by_hand_hides_no_scheduled_one(site: Site, params: dict[str, Any]) -> None:
    site.job(params=PARAMS, notify={"url": OPS, "on": ["failed", "recovered"]})
    assert (site.by_hand(broken(), **params), site.body["data"].get("differingParams", {})) == (FAILED, params)
    assert (site.reminded(60), site.reminded(), site.scheduled(broken())) == ([], REMINDED, FAILED)
    assert (site.by_hand(broken(code=2), **params), site.scheduled(broken())) == (FAILED, [])
    assert site.scheduled(broken(code=2)) == FAILED
    assert (site.scheduled(success()), site.by_hand(success(), **params), site.failing()) == (RECOVERED, [], [])


@both_kinds
def test_only_the_parameters_of_the_schedule_end_its_failures(site: Site, kind: str) -> None:
    site.job(kind=kind, params=PARAMS, schedule=HOURLY | {"params": {"region": "us"}})
    assert (site.scheduled(broken()), site.by_hand(broken(), region="typo")) == (FAILED, FAILED)
    assert (site.by_hand(success(), region="us", dry=True), site.by_hand(success())) == ([], [])
    assert (site.failing(), site.reminded()) == (["backup"], REMINDED)
    assert site.body["data"]["failing"][0]["run"] == "backup#1"
    assert site.by_hand(success(), region="us", day="2020-01-01", days=["2020-01-02"]) == RECOVERED
    assert site.failing() == []


def test_a_dry_run_mends_no_job_without_receivers(site: Site) -> None:
    site.job(params=PARAMS, notify=None)
    site.scheduled(broken())
    for dry, failing in ((True, ["backup"]), (False, [])):
        site.by_hand(success(), dry=dry)
        assert site.failing() == failing


def test_a_dry_run_mends_no_step(site: Site) -> None:
    site.put("backup", workflow=steps(dump={"notify": OPS}), schedule=HOURLY, params=PARAMS)
    assert (site.scheduled(broken()), site.by_hand(success(), dry=True)) == (FAILED, [])
    assert (site.reminded(), site.by_hand(success())) == (REMINDED, RECOVERED)


@pytest.mark.parametrize("schedule", [HOURLY, None])
def test_the_success_after_a_typo_names_the_corrected_parameter(site: Site, schedule: Any) -> None:
    site.job(params=PARAMS, schedule=schedule)
    site.by_hand(broken(), region="@all")
    assert "parameters: region=@\u200ball" in message_lines(site.body)
    assert (site.by_hand(success()), site.failing()) == (RECOVERED, [])
    assert "parameters: region=eu" in message_lines(site.body)


@pytest.mark.parametrize("is_own", [True, False])
@pytest.mark.parametrize("by_hand", [True, False])
def test_a_schedule_recovers_with_corrected_parameters(site: Site, is_own: bool, by_hand: bool) -> None:
    def set_region(region: str) -> None:
        site.job(params=PARAMS, schedule=HOURLY | {"params": {"region": region}} if is_own else None)
        if not is_own:
            site.schedule("nightly", "backup", region)

    set_region("typo")
    assert site.scheduled(broken()) == FAILED
    set_region("us")
    news = site.by_hand(success(), region="us") if by_hand else site.scheduled(success())
    assert (news, site.failing()) == (RECOVERED, [])


@both_kinds
def test_a_follower_counts_for_each_schedule(site: Site, kind: str) -> None:
    site.follower_of("eu", "us", kind=kind)
    assert (site.follow("eu"), site.follow("eu"), site.failing()) == (FAILED, [], ["backup"])
    assert site.body["data"]["differingParams"]["region"] == "eu"
    assert (site.by_hand(success(), dry=True), site.failing()) == ([], ["backup"])
    assert (site.by_hand(success()), site.failing()) == (RECOVERED, [])
    assert (site.follow("eu"), site.follow(), site.failing()) == (FAILED, RECOVERED, [])


def test_a_follower_with_a_new_value_in_each_run_fails_and_recovers_once(site: Site) -> None:
    site.follower_of()
    site.by_hand(broken(), region="v0")
    for value, failing, expected in (("v1", "v1", FAILED), ("v2", "v2", []), ("v3", "", RECOVERED)):
        site.schedule("nightly", "load", value)
        assert site.follow(failing) == expected
    assert (site.failing(), len(site.records())) == ([], 2)


@pytest.mark.parametrize("is_removed", [True, False])
def test_any_success_ends_the_failures_of_a_schedule_that_is_not_followed_now(site: Site, is_removed: bool) -> None:
    site.follower_of("eu")
    site.follow("eu")
    if is_removed:
        site.service.delete_schedule("eu", ANN)
    else:
        site.job(schedule=None, params=PARAMS)
    assert (site.by_hand(success(), region="us"), site.failing()) == (RECOVERED, [])


def test_a_typo_before_an_upgrade_hides_no_scheduled_failure(site: Site) -> None:
    site.job(params=PARAMS)
    site.by_hand(broken(), region="typo")
    site.store_as_earlier_release()
    assert (site.scheduled(broken()), site.scheduled(success()), site.failing()) == (FAILED, RECOVERED, [])


def test_the_failures_of_a_follower_go_on_after_an_upgrade(site: Site) -> None:
    site.follower_of("eu")
    site.follow("eu")
    site.store_as_earlier_release()
    assert (site.follow("eu"), site.follow(), site.failing()) == ([], RECOVERED, [])
