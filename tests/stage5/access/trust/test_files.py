"""Files are code: an operator can't add any to the job of an admin, and an approval covers one bundle."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from redis import Redis

from dts_tools.doctor.history.job_runs import check_job_runs
from stage5_ops.automation.approvals.terminal import print_request
from stage5_ops.history.archive.opening import Archive
from tests.stage5.access.trust.office import HOURLY, PLAIN, SHIP
from tests.stage5.access.trust.ways_site import ADMIN, OPERATOR, Refused, Site


class Shop(Site):
    """The job `ship` has a secret and the files `checked`; `bare` has none. An operator has uploaded `other`."""

    def __init__(self, redis: Redis, folder: Path, archive: Archive) -> None:
        super().__init__(redis, folder, archive)
        self.checked, self.other = self.upload(ADMIN, b"checked"), self.upload(OPERATOR, b"other")
        self.do(ADMIN, "PUT", "secrets/key", value="the-value-of-the-key", jobs=["ship", "bare"])
        self.do(ADMIN, "PUT", "jobs/ship", task=SHIP, files=self.checked)
        self.do(ADMIN, "PUT", "jobs/bare", task=SHIP)

    def start(self, job: str) -> str:
        return str(self.do(OPERATOR, "POST", f"jobs/{job}/runs", params={})["taskId"])

    def gets(self, task_id: str, *, fails: bool = False) -> tuple[str, bool] | None:
        """Run a task, and return its files and whether it is trusted."""
        task = self.run(task_id, fails=fails)
        return (task.spec.files, task.trusted) if task else None


@pytest.fixture
def shop(redis: Redis, tmp_path: Path, local_archive: Archive) -> Iterator[Shop]:
    found = Shop(redis, tmp_path, local_archive)
    yield found
    found.api.close()


@pytest.mark.usefixtures("midday")
def test_a_step_gets_only_the_files_of_its_job(shop: Shop) -> None:
    steps = {"own": PLAIN, "ship": {"job": "ship"}, "bare": {"job": "bare"}}
    shop.do(OPERATOR, "PUT", "jobs/outer", workflow={"tasks": steps}, files=shop.other)
    shop.do(OPERATOR, "PUT", "schedules/steps", **HOURLY, workflow={"tasks": steps}, files=shop.other)
    shop.do(OPERATOR, "PUT", "schedules/named", **HOURLY, job="outer")
    shop.do(OPERATOR, "POST", "workflows", tasks=steps, files=shop.other)
    for path in ("jobs/outer/runs", "schedules/steps/run", "schedules/named/run"):
        shop.do(OPERATOR, "POST", path)
    shop.lead()
    for run in shop.store.workflow_ids(10):
        shop.do(OPERATOR, "DELETE", f"workflows/{run}")
        shop.do(OPERATOR, "POST", f"workflows/{run}/retry", all=True)

    runs = [[shop.backend.task(f"{run}.{name}") for name in steps] for run in shop.store.workflow_ids(10)]

    expected = [(shop.other, False), (shop.checked, True), ("", True)]
    assert [[(task.spec.files, task.trusted) for task in run] for run in runs] == [expected] * 8
    assert not list(check_job_runs(shop.redis, shop.keys))
    for task in runs[0][1:]:
        shop.redis.hset(shop.keys.task(task.task_id), "files", shop.other)
    assert str(list(check_job_runs(shop.redis, shop.keys))).count("another bundle of files") == 2


@pytest.mark.usefixtures("midday")
def test_no_request_adds_files_to_a_protected_job(shop: Shop) -> None:
    files = {"files": shop.other}
    requests: list[tuple[str, str, dict[str, Any], str]] = [
        ("PUT", "jobs/bare", {"task": SHIP, **files}, "^403"),
        ("POST", "jobs/bare/runs", files, "files"),
        ("PUT", "schedules/s", {**HOURLY, "job": "bare", **files}, "a job gets only its own"),
        ("POST", "workflows", {"tasks": {"a": {"job": "bare", **files}}}, "files: a task that names a job"),
    ]
    for method, path, body, why in requests:
        with pytest.raises(Refused, match=why):
            shop.do(OPERATOR, method, path, **body)


@pytest.mark.usefixtures("midday")
def test_an_operator_who_changes_only_the_files_ends_the_trust(shop: Shop) -> None:
    for who, files in ((ADMIN, shop.checked), (OPERATOR, shop.other)):
        shop.do(who, "PUT", "jobs/plain", task=PLAIN, files=files)
        shop.do(who, "PUT", "schedules/s", **HOURLY, task=PLAIN, files=files)
    shop.start("plain")
    shop.do(ADMIN, "POST", "schedules/s/run")
    shop.lead()

    assert [shop.gets(run) for run in shop.pending()] == [(shop.other, False)] * 2


def test_replaced_files_get_a_secret_only_from_an_admin(shop: Shop) -> None:
    run = shop.start("ship")
    assert shop.gets(run, fails=True)
    shop.do(ADMIN, "PUT", "jobs/ship", task=SHIP, files=shop.other)

    with pytest.raises(Refused, match="was changed or removed since"):
        shop.do(OPERATOR, "POST", f"tasks/{run}/retry")
    shop.do(ADMIN, "POST", f"tasks/{run}/retry")
    assert shop.gets(run) == (shop.checked, True)


def test_an_approval_covers_the_bundle_that_it_shows(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    shop.do(ADMIN, "PUT", "jobs/deploy", task=PLAIN, approval={}, files=shop.checked)
    first = shop.start("deploy")
    shop.do(ADMIN, "PUT", "jobs/deploy", task=PLAIN, approval={}, files=shop.other)
    second = shop.start("deploy")

    print_request(shop.do("bob", "GET", f"tasks/{first}/approval"), 0)
    shop.do("bob", "POST", f"tasks/{first}/approve")

    assert shop.checked in capsys.readouterr().out
    assert [shop.gets(first), shop.gets(second)] == [(shop.checked, True), None]


def test_a_runner_sees_no_files(shop: Shop) -> None:
    run = shop.start("ship")
    for path in ("jobs/ship", f"tasks/{run}"):
        assert [shop.checked in str(shop.do(who, "GET", path)) for who in (OPERATOR, "rita")] == [True, False]


@pytest.mark.usefixtures("midday")
def test_the_form_of_a_schedule_keeps_its_files_and_takes_no_others(shop: Shop) -> None:
    shop.do(ADMIN, "PUT", "schedules/s", **HOURLY, task=PLAIN, files=shop.checked)
    revision = shop.do(ADMIN, "GET", "schedules/s")["revision"]

    shop.browser(ADMIN).post(
        "/schedules/new", scheduleId="s", repeat="cron", cron="0 3 * * *", revision=revision, files=shop.other
    )

    stored = shop.do(ADMIN, "GET", "schedules/s")
    assert (stored["cron"], stored["files"]) == ("0 3 * * *", shop.checked)


def test_a_step_cannot_use_the_project_of_a_job_beside_it(shop: Shop) -> None:
    steps = {"ship": {"job": "ship"}, "own": PLAIN | {"dependencies": "project"}}
    with pytest.raises(Refused, match=r"^422 tasks\.own\.dependencies: `project` needs `files`"):
        shop.do(OPERATOR, "POST", "workflows", tasks=steps)
