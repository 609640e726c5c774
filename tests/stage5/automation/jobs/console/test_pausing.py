"""The list of jobs pauses and resumes schedules, finds the paused ones, and sorts by the next run."""

import html
import re

import pytest

from common.domain.errors import Unanswered
from common.features.schedules.schedule import Schedule
from common.features.schedules.timing import format_time
from stage5_ops.access.tokens.operations import issue
from stage5_ops.history.runs.operations import StoreRuns
from tests.stage5.automation.jobs.console.sample_jobs import PLAIN, play, put
from tests.stage5.automation.jobs.console.test_list import listed
from tests.stage5.console.conftest import Browser, ConsoleApp, ConsoleBackend
from tests.stage5.console.sample_schedules import failed, run_for

pytestmark = pytest.mark.long

ALL = ["audit", "backup", "line", "pause"]


def starting(year: int) -> dict[str, str]:
    return {"cron": "@daily", "from": f"{year}-01-01T00:00:00Z"}


def switches(page: str) -> dict[str, str]:
    """Return what each switch does, by its schedule."""
    return {name: verb for verb, name in re.findall(r'formaction="/jobs/(\w+)" name="one" value="([^"]+)"', page)}


@pytest.fixture(autouse=True)
def jobs(backend: ConsoleBackend) -> None:
    put(backend, "audit", PLAIN | {"title": "每日对账 <b>", "schedule": starting(2091)})
    put(backend, "backup", PLAIN | {"schedule": starting(2093)}, source="ops")
    put(backend, "pause", PLAIN | {"title": "Cleanup", "after": {"job": "audit"}})
    backend.service.put_schedule("line", Schedule.of(starting(2092) | {"task": {"content": "true"}}), "ann")


def pause_paths(page: str) -> list[str]:
    """Return where the Resume buttons of a page lead, that of the newest pause first."""
    return re.findall(r'action="(/pauses/\w+/resume)"', page)


def test_select_all_and_resume_leaves_earlier_pauses_alone(browser: Browser, backend: ConsoleBackend) -> None:
    backend.service.pause_schedule("backup", "ann", "2095-01-01T00:00:00Z")
    assert "All is well" not in browser.get("/").text
    assert "Schedule paused by ann: no reason given" in browser.get("/").text
    browser.post("/jobs/pause", one="audit", reason="retired")
    assert 'name="reason"' in browser.post("/jobs/pause", schedule=ALL).text

    page = browser.followed(browser.post("/jobs/pause", schedule=ALL, reason="<i>upgrade")).text
    assert "4 jobs are paused." in page
    assert "audit: already paused" in page
    assert re.search("4 paused by .*: &lt;i&gt;upgrade", browser.get("/").text)
    assert switches(browser.get("/jobs").text) == dict.fromkeys(ALL, "resume")
    assert len(pause_paths(browser.post("/jobs/resume", one="audit").text)) == 2

    upgrade, retired = pause_paths(browser.post("/jobs/resume", schedule=ALL).text)
    assert "Select at least one job." in browser.followed(browser.post(upgrade)).text
    assert "audit: still paused" in browser.followed(browser.post(upgrade, all="1")).text
    assert pause_paths(browser.post("/jobs/resume", schedule=ALL).text) == [retired]
    assert listed(browser.get("/jobs?paused=1").text) == ["backup", "audit"]
    assert (backend.service.schedule("backup") or {})["paused"] == "2095-01-01T00:00:00.000Z"
    browser.post("/jobs/resume", one="audit")
    browser.post("/jobs/resume", one="backup")
    assert "No job is paused." in browser.get("/jobs?paused=1").text


def test_a_pause_is_planned_in_the_zone_of_the_form_and_called_off(browser: Browser) -> None:
    form = {"reason": "upgrade", "from": "2090-01-02T01:00", "until": "2090-01-02T00:00", "zone": "Asia/Shanghai"}
    refused = browser.post("/jobs/pause", schedule=ALL, **form)
    assert refused.status == 422
    assert 'value="2090-01-02T01:00"' in refused.text
    assert "2090-01-02 00:00 Asia/Shanghai, must be later than the start, 2090-01-02 01:00 Asia" in refused.text

    for _ in range(2):
        browser.post("/jobs/pause", schedule=ALL, **form | {"until": "2090-01-02T05:00"})

    assert "2090-01-01T17:00" in browser.get("/jobs/audit").text
    assert listed(browser.get("/jobs?paused=1").text) == []
    (planned,) = pause_paths(browser.get("/").text)
    assert "called off for 4 jobs" in browser.followed(browser.post(planned, all="1")).text


def test_the_start_page_plans_no_run_inside_a_pause(browser: Browser, backend: ConsoleBackend) -> None:
    for job_id in ("back", "retired"):
        put(backend, job_id, PLAIN | {"schedule": {"cron": "@hourly"}})
    end = int(backend.store.now()) // 3600 * 3600 + 5 * 3600
    browser.post("/jobs/pause", one="back", reason="upgrade", until=format_time(end))
    browser.post("/jobs/pause", one="retired", reason="over")
    # An hour may have begun before the pauses.
    for job_id in ("back", "retired"):
        backend.redis.hset(backend.keys.schedule(job_id), "next", format_time(end - 3600))

    runs = StoreRuns.on(backend.service)
    assert [(row["owner"], row["times"]) for row in runs.planned_runs()["rows"]] == [("back", [end])]
    assert [row["next"][0] for row in runs.runs_of_day(1)["rows"] if row["next"]] == [end]


def test_the_switch_of_an_extra_schedule_does_not_pause_its_job(browser: Browser, backend: ConsoleBackend) -> None:
    backend.service.put_schedule("extra", Schedule.of({"cron": "@daily", "job": "backup"}), "tester")
    assert 'name="own" value="extra"' in browser.get("/jobs").text
    assert 'action="/schedules/extra/pause"' in browser.post("/jobs/pause", own="extra").text
    browser.post("/schedules/extra/pause", reason="bank holiday")
    assert listed(browser.get("/jobs?paused=1").text) == ["/schedules/extra"]


def test_a_switch_changes_only_its_row_and_warns_of_its_runs(browser: Browser, backend: ConsoleBackend) -> None:
    backend.service.run_schedule("audit", "ann")
    page = browser.followed(browser.post("/jobs/pause", one="audit", schedule=["line"], reason="audit")).text
    assert "每日对账 &lt;b&gt; is paused." in page
    assert "unfinished runs of audit continue" in page
    assert "<b>" not in page
    assert listed(browser.get("/jobs?paused=1").text) == ["audit"]


def test_a_job_may_be_called_pause(browser: Browser) -> None:
    assert browser.get("/jobs/pause").status == 200
    assert "Select at least one job." in browser.followed(browser.post("/jobs/pause")).text


def test_a_pause_counts_until_its_end(browser: Browser, backend: ConsoleBackend) -> None:
    backend.service.pause_schedule("audit", "ann", "2095-01-01T00:00:00Z")
    ended = {"paused": "2020-01-01T00:00:00Z"}
    put(backend, "backup", PLAIN | {"schedule": starting(2093) | ended}, source="ops")
    backend.service.put_schedule("line", Schedule.of(starting(2092) | ended | {"task": PLAIN["task"]}), "ann")
    assert switches(browser.get("/jobs").text) == dict.fromkeys(ALL, "pause") | {"audit": "resume"}
    assert listed(browser.get("/jobs?paused=1").text) == ["audit"]


def test_a_damaged_schedule_does_not_stop_the_others(browser: Browser, backend: ConsoleBackend) -> None:
    backend.redis.hset(backend.keys.schedule("line"), "spec", "{")
    browser.post("/jobs/pause", schedule=["line", "backup"], reason="upgrade")
    assert switches(browser.get("/jobs").text)["backup"] == "resume"


def test_a_lost_answer_is_not_called_a_failure(browser: Browser, monkeypatch: pytest.MonkeyPatch) -> None:
    def lose_answer(*_: object) -> None:
        raise Unanswered("no answer")

    monkeypatch.setattr("stage5_ops.automation.pauses.operations.pause_warnings", lose_answer)
    assert "It is safe to send this form again." in browser.post("/jobs/pause", schedule=ALL, reason="upgrade").text
    assert "already exists" in browser.followed(browser.post("/jobs/pause", schedule=ALL, reason="upgrade")).text


@pytest.mark.parametrize(
    ("path", "expected"),
    [
        ("/jobs", ["backup", "pause", "/schedules/line", "audit"]),
        ("/jobs?sort=next", ["audit", "/schedules/line", "backup", "pause"]),
        ("/jobs?search=对账", ["audit"]),
    ],
)
def test_the_order_holds_across_pages(
    browser: Browser, monkeypatch: pytest.MonkeyPatch, path: str, expected: list[str]
) -> None:
    monkeypatch.setattr("stage5_ops.automation.jobs.console.job_list.LISTED", 1)
    found = []
    following = [path]
    while following:
        page = browser.get(html.unescape(following[0])).text
        found += listed(page)
        following = re.findall(r'rel="next" href="([^"]+)"', page)
    assert found == expected


@pytest.mark.parametrize(("role", "patterns", "paused"), [("viewer", [], 3), ("runner", ["audit", "*i*"], 1)])
def test_viewers_and_runners_filter_but_have_no_switch(
    guarded: ConsoleApp, backend: ConsoleBackend, role: str, patterns: list[str], paused: int
) -> None:
    for schedule_id in ("audit", "backup", "line"):
        backend.service.pause_schedule(schedule_id, "ann")
    browser = guarded.browser()
    browser.log_in(issue(backend.service, "lena", role, None, "cli", jobs=patterns)["token"])
    page = browser.get("/jobs?paused=1").text
    assert len(listed(page)) == paused
    assert f"Paused <small>{paused}<" in page
    assert "每日对账" in page
    assert "pausing" not in page


def test_a_paused_job_names_the_schedules_that_still_start_it(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "twice", {"task": {"content": "date"}, "schedule": {"cron": "@daily"}})
    backend.service.put_schedule("extra", Schedule.of({"cron": "@daily", "job": "twice"}), "tester")
    backend.service.put_schedule("off", Schedule.of({"cron": "@daily", "job": "twice", "paused": True}), "tester")
    browser.post("/schedules/twice/pause")
    page = browser.get("/jobs/twice").text
    rows = re.findall(r'<li data-key="(twice|extra|off)">(.*?)</li>', page, re.DOTALL)
    assert [(name, ">Paused<" in row) for name, row in rows] == [("twice", True), ("extra", False), ("off", True)]
    assert "Paused" not in page.partition("<h1>")[2].partition("</h1>")[0]


def test_deleting_a_paused_schedule_warns_that_its_pause_ends(browser: Browser) -> None:
    browser.post("/jobs/pause", one="line", reason="retired")
    assert "line: no longer paused by" in browser.followed(browser.post("/schedules/line/delete")).text


def test_times_in_a_planned_pause_are_marked(browser: Browser) -> None:
    period = {"from": "2091-01-01T00:00", "until": "2091-01-03T00:00"}
    browser.post("/jobs/pause", schedule=ALL, reason="upgrade", **period)
    # The page of audit marks its next run, and two of its next times.
    marks = {"/jobs": 1, "/jobs/audit": 3, "/schedules/line": 0}
    assert {path: browser.get(path).text.count("left out by a pause") for path in marks} == marks


def test_the_pause_of_a_schedule_is_told_from_that_of_its_job(browser: Browser, backend: ConsoleBackend) -> None:
    backend.service.pause_schedule("backup", "mia")
    page = browser.get("/jobs/backup").text
    assert "Pause the whole job" in page
    assert "Schedule paused by mia: no reason given" in page
    browser.post("/jobs/pause", schedule=ALL, reason="upgrade")
    assert browser.get("/jobs").text.count("schedule paused separately") == 1


def test_the_form_marks_pauses_and_offers_workflows(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "flow", {"workflow": {"tasks": {"save": {"job": "backup"}}}})
    backend.service.pause_schedule("line", "ann")
    browser.post("/jobs/pause", one="audit", reason="<i>retired")
    form = browser.post("/jobs/pause", schedule=ALL).text
    assert re.findall(r'value="(\w+)" checked', form) == ALL
    for mark in ("runs as steps: backup", "&lt;i&gt;retired", "schedule paused separately"):
        assert form.count(mark) == 1


@pytest.mark.parametrize("start", ["", "2090-01-02T01:00"])
def test_extend_fills_the_form_from_a_pause(browser: Browser, backend: ConsoleBackend, start: str) -> None:
    put(backend, "flow", {"workflow": {"tasks": {"save": {"job": "backup"}}}})
    fields = {"reason": "upgrade", "from": start, "until": "2090-01-02T05:00", "zone": "Asia/Shanghai"}
    page = browser.followed(browser.post("/jobs/pause", schedule=ALL, **fields)).text
    (pause_id,) = re.findall(r'name="extends" value="(\w+)"', page)

    form = browser.post("/jobs/pause", extends=pause_id, zone="Asia/Shanghai").text

    assert re.findall(r'value="(\w+)" checked', form) == ["flow", *ALL]
    assert fields.items() <= set(re.findall(r'name="(\w+)" value="([^"]*)"', form))
    browser.post(f"/pauses/{pause_id}/resume", all="1")
    assert "This pause has ended" in browser.followed(browser.post("/jobs/pause", extends=pause_id)).text


def test_the_matches_of_all_pages_can_be_paused(browser: Browser, monkeypatch: pytest.MonkeyPatch) -> None:
    assert "Pause all" not in browser.get("/jobs").text
    monkeypatch.setattr("stage5_ops.automation.jobs.console.job_list.LISTED", 2)
    assert "Pause all 3…" in browser.get("/jobs?search=daily").text
    assert "further pages" in browser.post("/jobs/pause", schedule=["backup", "line"], search="daily").text
    fields = {"all-pages": "1", "search": "daily"}
    form = browser.post("/jobs/pause", **fields).text
    assert re.findall(r'value="(\w+)" checked', form) == ["backup", "line", "audit"]


@pytest.mark.parametrize(("paused", "other"), [("audit", "pause"), ("pause", "audit")])
def test_the_link_between_a_job_and_its_follower_shows_a_pause(browser: Browser, paused: str, other: str) -> None:
    browser.post("/jobs/pause", one=paused, reason="upgrade")
    marked_link = r'href="/jobs/(\w+)">[^<]*</a> <span class="badge s-PENDING">Paused'
    assert re.findall(marked_link, browser.get(f"/jobs/{other}").text) == [paused]
    assert re.findall(marked_link, browser.get(f"/jobs/{paused}").text) == []


def test_failures_come_before_pauses(browser: Browser, backend: ConsoleBackend) -> None:
    play(backend, "backup", "-+")
    browser.post("/jobs/pause", schedule=ALL, reason="upgrade")
    page = browser.get("/").text
    assert "<h1>1 run failed" in page
    assert page.index('id="failures"') < page.index('id="pauses"')


def test_old_pauses_share_a_line_and_leave_the_headline(browser: Browser, monkeypatch: pytest.MonkeyPatch) -> None:
    browser.post("/jobs/pause", one="audit", reason="retired")
    assert "<h1>Some jobs are paused" in browser.get("/").text

    monkeypatch.setattr("stage5_ops.system.pages.overview.OLD_PAUSE", -60)
    page = browser.get("/").text
    assert "<h1>All is well" in page
    assert len(pause_paths(page.partition("Paused for over a week: 1")[2])) == len(pause_paths(page)) == 1

    browser.post("/jobs/pause", schedule=ALL, reason="upgrade")
    assert "<h1>Some jobs are paused" in browser.get("/").text


def test_the_headline_also_counts_jobs_whose_errors_are_not_read(
    browser: Browser, backend: ConsoleBackend, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("stage5_ops.automation.open_work.console.operations.JOBS_READ", 2)
    dated = {"params": {"day": {"type": "date", "default": "today"}}, "schedule": {"cron": "@daily"}}
    for job_id in ("a", "b", "c"):
        put(backend, job_id, PLAIN | dated)
        backend.ends(backend.run(run_for(backend, job_id, "2026-01-01")), failed(1, "no database"))
    page = browser.get("/").text
    assert "<h1>3 runs are missing in 3 jobs<" in page
