"""Jobs and runs name their followers, and a follower says why it did not start."""

import re

import pytest

from stage5_ops.automation.followers import starts
from tests.stage5.access.trust.office import PLAIN
from tests.stage5.automation.jobs.flows import nesting
from tests.stage5.automation.jobs.flows.nesting import TAG, Nesting
from tests.stage5.projects import runner_service

pytestmark = pytest.mark.long

office = nesting.office


@pytest.fixture(autouse=True)
def _jobs(office: Nesting) -> None:
    office.put("ann", "jobs/load", task=PLAIN)
    office.flow("mail", {"send": {}}, "ann", after={"job": "load"})
    office.put("ann", "jobs/alarm", task=PLAIN, after={"job": "mail", "when": "failure"})


def text(office: Nesting, path: str) -> str:
    return " ".join(re.sub("<.*?>", " ", office.browser("ann").get(path).text).split())


def test_a_job_names_all_that_its_run_starts(office: Nesting) -> None:
    expected = "A run can also start: mail (on success) · alarm (after mail, on failure)"
    assert expected in text(office, "/jobs/load")
    assert "A run can also start: mail" in office.browser("ann").get("/jobs?search=load").text

    office.put("ann", "jobs/load", task=PLAIN, params=TAG)
    assert f"{expected} Without its followers Run" in text(office, "/jobs/load")
    assert len(office.get("jobs/load/followers")["followers"]) == 2
    runner = runner_service(office.backend.service, "sales", ["load", "alarm"])
    assert runner.job_followers("load") == {"followers": []}


def test_both_runs_link_to_each_other_also_after_newer_runs(office: Nesting, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(starts, "FEW", 1)
    first = office.start("load")
    assert "Followers mail Waits for the end of this run" in text(office, f"/tasks/{first}")
    office.finish(first)
    office.finish(office.start("load"))
    _, follower = office.runs_of("mail")

    assert f'href="/workflows/{follower}">mail #1<' in office.browser("ann").get(f"/tasks/{first}").text
    assert f'href="/tasks/{first}">load #1<' in office.browser("ann").get(f"/workflows/{follower}").text
    assert "did not start" not in text(office, "/jobs/mail")


def test_a_follower_says_why_it_did_not_start(office: Nesting) -> None:
    office.finish(office.start("load"), ok=False)
    office.finish(office.post("ann", "workflows", tasks={"a": {"job": "load"}}) + ".a")
    office.put("ann", "jobs/load", task=nesting.RETURNS)
    after = {"job": "load", "params": {"tag": {"task": "load", "at": "/tag"}}}
    office.put("ann", "jobs/mail", task=PLAIN, params=TAG, after=after)
    office.finish(office.start("load"), {})
    office.settle()

    page = text(office, "/jobs/mail")

    assert re.search(r"load #3 .* is tried again: after.params.tag.*#2 .* A step of .*#1 .* only after a success", page)


def test_a_paused_follower_says_so_and_resume_offers_its_days(office: Nesting) -> None:
    day = {"day": {"type": "date"}}
    office.put("ann", "jobs/load", task=PLAIN, params=day)
    office.put("ann", "jobs/mail", task=PLAIN, params=day, after={"job": "load", "params": {"day": {"from": "day"}}})
    browser = office.browser("ann")
    browser.post("/jobs/pause", one="mail", reason="new template")
    for date in ("2026-03-08", "2026-03-09"):
        office.finish(office.start("load", day=date))
    assert office.runs_of("mail") == []
    assert text(office, "/jobs/mail").count("It was paused.") == 2

    plan = browser.followed(browser.post("/jobs/resume", one="mail")).text

    for expected in ('action="/repairs"', "2026-03-08", "2026-03-09"):
        assert expected in plan


def test_the_console_can_leave_out_a_follower(office: Nesting) -> None:
    day = {"day": {"type": "date", "default": "today"}}
    office.put("ann", "jobs/pay", task=PLAIN, params=day, schedule={"cron": "0 0 29 2 *"})
    office.put("ann", "jobs/slip", task=PLAIN, params=day, after={"job": "pay", "params": {"day": {"from": "day"}}})
    browser = office.browser("ann")
    form = {"revision": "1", "param-day": "2026-01-01"}

    assert browser.post("/jobs/pay/run", followers="no", **form).status == 303
    (run,) = office.runs_of("pay")
    office.finish(run)
    assert "The run was started or retried without its followers" in text(office, f"/tasks/{run}")
    assert office.runs_of("slip") == []


def test_the_console_retries_a_run_without_its_followers(office: Nesting) -> None:
    run = office.start("load")
    office.finish(run, ok=False)
    assert "Retry without its followers" in text(office, f"/tasks/{run}")

    assert office.browser("ann").post(f"/tasks/{run}/retry", followers="no").status == 303

    office.finish(run)
    office.settle()
    assert office.runs_of("mail") == []
