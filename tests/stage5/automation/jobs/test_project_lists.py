"""The lists of jobs, schedules and calendars keep to the caller's projects."""

import json
from typing import Any

import pytest

from common.domain.errors import InvalidSchedule
from common.features.schedules.files import schedule_from_document
from common.features.schedules.schedule import Schedule
from common.service.tasks import TaskService
from common.text.timestamps import from_seconds
from stage5_ops.automation.calendars.model import Calendar
from stage5_ops.automation.calendars.operations import StoreCalendars, still_used
from stage5_ops.automation.jobs.console.listing import StoreJobListing
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.operations import StoreJobs
from stage5_ops.system.projects.operations import StoreProjects
from tests.stage4.api.conftest import ApiBackend
from tests.stage5.projects import add_projects, member

pytestmark = pytest.mark.long

TASK, DAILY = {"task": {"content": "true"}}, {"cron": "0 3 * * *"}
NAMES = ["billing", "billing-a", "billing-b", "billing2-a", "shop-a"]


@pytest.fixture
def service(backend: ApiBackend) -> TaskService:
    """Each of NAMES is a calendar and a job with a schedule. The schedules NAME.s use the calendar `billing`."""
    for name in NAMES:
        StoreCalendars.on(backend.service).put_calendar(name, {}, "root")
        StoreJobs.on(backend.service).put_job(name, Job.of(TASK | {"schedule": DAILY}), "root")
        backend.service.put_schedule(f"{name}.s", Schedule.of(TASK | DAILY | {"calendar": "billing"}), "root")
    add_projects(backend.store, "billing", "shop", "empty")
    return backend.service


def ids(rows: Any) -> list[str]:
    return [row.get("jobId") or row.get("scheduleId") or row["calendarId"] for row in rows]


@pytest.mark.parametrize(
    ("projects", "own"),
    [
        ("billing", ["billing-a", "billing-b"]),
        ("default", ["billing", "billing2-a"]),
        ("billing shop", ["billing-a", "billing-b", "shop-a"]),
        ("empty", []),
        ("billing2", []),
    ],
)
def test_lists_and_totals_have_only_the_own_names(service: TaskService, projects: str, own: list[str]) -> None:
    team, separate = member(service, **dict.fromkeys(projects.split(), "viewer")), [f"{name}.s" for name in own]
    jobs, both = StoreJobs.on(team).jobs(50), StoreJobListing.on(team).job_list(50)
    assert (ids(jobs["jobs"]), jobs["total"]) == (own, len(own))
    assert ids(both["jobs"]) == ids(team.schedules(50)[0]) == sorted(own + separate)
    assert both["total"] == team.find_schedules("", False, 50)["total"] == 2 * len(own)
    calendars = StoreCalendars.on(team).calendars()
    assert ids(calendars) == sorted({*own, "billing", "billing2-a"})
    assert calendars[0]["schedules"] == separate


def test_cursors_patterns_and_failures_stay_in_the_chosen_project(service: TaskService, backend: ApiBackend) -> None:
    for name in ("shop-a", "shop-a.s", "billing-b"):
        backend.redis.hset(backend.keys.schedule(name), "trouble", "broken")
    team = member(service, "billing", billing="viewer", shop="viewer")
    jobs = StoreJobs.on(team).jobs
    assert [jobs(1)["cursor"], jobs(1, "billing-a")["cursor"], team.schedules(4)[1]] == ["billing-a", "", ""]
    assert ids(jobs(50, patterns=["*-a"])["jobs"]) == ["billing-a"]
    failing = StoreJobListing.on(team).job_list(50, only="failing")
    assert (ids(failing["jobs"]), failing["failing"]) == (["billing-b"], 1)


@pytest.mark.parametrize(("name", "project"), [("shop-a", "shop"), ("billing2-a", None)])
def test_documents_name_their_project_and_can_be_sent_back(service: TaskService, name: str, project: str) -> None:
    job, schedule = StoreJobs.on(service).job(name) or {}, service.schedule(f"{name}.s") or {}
    calendar = StoreCalendars.on(service).calendar(name) or {}
    rows = StoreJobListing.on(service).job_list(50, search=name)["jobs"]
    assert [document.get("project") for document in (job, schedule, calendar, *rows)] == [project] * 5
    assert Job.parse_document(json.dumps(job)).task
    assert schedule_from_document(schedule).task
    assert Calendar.of_document(calendar).weekend


def test_runs_before_the_adoption_of_a_schedule_stay_in_default(service: TaskService, backend: ApiBackend) -> None:
    run = (service.run_schedule("billing2-a.s", "root").document or {})["taskId"]
    backend.store.cancel([run], "root")
    add_projects(backend.store, "billing2", since=from_seconds(backend.store.now() + 1))
    for caller, sees in ((service, True), (member(service, billing2="viewer"), False)):
        listing = StoreJobListing.on(caller).job_list(50)
        assert [run in str(shown) for shown in (caller.schedule("billing2-a.s"), caller.schedules(50), listing)] == [
            sees
        ] * 3


def test_a_foreign_calendar_is_missing_and_those_of_default_are_shared(service: TaskService) -> None:
    calendars = StoreCalendars.on(member(service, billing="admin"))
    assert calendars.calendar("shop-a") is None
    with pytest.raises(InvalidSchedule, match="there is no calendar"):
        calendars.calendar_preview(DAILY | {"calendar": "shop-a"}, 0, 1)
    assert calendars.calendar_preview(DAILY | {"calendar": "billing"}, 0, 1)["next"]


def test_a_calendar_that_only_others_use_stays_and_does_not_name_them(service: TaskService) -> None:
    service.delete_schedules(["billing.s", "billing2-a.s"], "root")
    refused = StoreCalendars.on(member(service, default="operator")).delete_calendar("billing", "ann")
    assert (refused.answer, refused.document) == ("FENCED", {"schedules": []})
    assert "ask an admin of the server" in still_used([])


def test_the_index_of_names_follows_the_adoption_and_each_change(backend: ApiBackend) -> None:
    root, team, schedule = (
        backend.service,
        member(backend.service, web="admin"),
        Schedule.of(TASK | DAILY | {"paused": True}),
    )
    jobs = StoreJobs.on(team)
    StoreJobs.on(root).put_job("web-a", Job.of(TASK), "root")
    root.put_schedule("web-b", schedule, "root")
    StoreProjects.on(root).add_project("web", {}, "root")

    def listed() -> tuple[list[str], list[str]]:
        return ids(jobs.jobs(9)["jobs"]), ids(team.schedules(9)[0])

    assert listed() == (["web-a"], ["web-b"])
    for job_id, schedule_id in (("web-b", "web-a"), ("web-c", "web-d")):
        jobs.put_job(job_id, Job.of(TASK), "ann")
        team.put_schedule(schedule_id, schedule, "ann")
    jobs.delete_job("web-a", "ann")
    team.delete_schedule("web-b", "ann")
    assert listed() == (["web-b", "web-c"], ["web-a", "web-d"])
    jobs.delete_job("web-b", "ann")
    team.delete_schedule("web-a", "ann")
    assert backend.redis.smembers("project:web:names") == {"web-c", "web-d"}
