"""In a real browser, the page of a run says what its buttons will do, and what has run before a retry."""

import pytest
from selenium.webdriver import Chrome
from selenium.webdriver.common.keys import Keys

from common.features.workflows.admission import admit_run, store_workflow
from common.features.workflows.workflow import Workflow
from tests.stage5.automation.jobs.flows.stepped import workflow
from tests.stage5.automation.reruns.conftest import Pipelines
from tests.stage5.automation.reruns.releases import FIXED, RELEASE, WITH_ROLLBACK, failed_release
from tests.stage5.console.page import Page

pytestmark = [pytest.mark.long, pytest.mark.usefixtures("still_pages")]
GUARDED = WITH_ROLLBACK | {"deploy": {"needs": ["build"], "approval": True}}


@pytest.fixture
def page(chrome: Chrome, office: Pipelines) -> Page:
    """Ann's browser."""
    page = Page(chrome, office.api)
    page.open("/login")
    page.type("[name=token]", office.secrets["ann"], Keys.ENTER)
    page.shows("body", "Log out")
    return page


def test_a_retry_after_a_rollback_names_its_steps_and_hides_no_earlier_attempt(office: Pipelines, page: Page) -> None:
    run = failed_release(office, GUARDED, "verify")
    page.open(f"/workflows/{run}")
    page.click("#retry")
    page.shows("#retry-runs", "deploy, verify.")
    page.shows("#retry-repeats", "Of these, deploy had succeeded.")
    page.click("#anyway")
    page.shows("#before-retry", "rollback")

    office.settle()
    page.open(f"/tasks/{run}.deploy")
    page.shows("#approval", "second person")
    assert "Next attempt" not in page.text("main")

    office.post("bob", f"tasks/{run}/reject")
    office.settle()
    page.open(f"/tasks/{run}.rollback")
    page.shows("#before-retry", "deploy Success")
    page.shows("#headline", "Ran before the retry")
    page.shows("#earlier-attempts", "Attempt 1 Success")
    assert "skipped" not in page.text("#step-rollback").lower()
    assert not page.text("#rerun-step")


def test_the_blue_button_continues_a_fixed_job_behind_its_approved_step(office: Pipelines, page: Page) -> None:
    old = failed_release(office)
    office.flow("etl", RELEASE | FIXED)
    page.open(f"/workflows/{old}")
    page.click("#rerun.main")
    page.shows("[data-key=migrate]", "reused")
    page.shows("#new-approval", "new approval")
    page.click("#start")
    page.shows("h1", "#2")

    new, _ = office.runs_of("etl")
    assert office.play(new) == []
    page.open(f"/workflows/{new}")
    page.shows("#step-migrate", "reused from etl#1")
    office.post("bob", f"tasks/{new}/approve")
    assert office.play(new) == ["deploy"]


def test_a_retry_of_several_runs_names_those_that_would_repeat_steps(office: Pipelines, page: Page) -> None:
    of_job = office.ended(WITH_ROLLBACK, "verify")
    for run, failing in (("undone", "verify"), ("early", "build")):
        steps = Workflow.of(workflow(WITH_ROLLBACK))
        store_workflow(office.backend.store, run, admit_run(office.backend.store, steps), "api-1/ann")
        office.play(run, failing)
    page.open("/runs")
    for run in (of_job, "undone", "early"):
        page.click(f"[name=workflow][value='{run}']")
    page.click("[formaction='/tasks/retry']")
    page.chrome.switch_to.alert.accept()

    page.shows("#repeats", "A retry repeats the steps")
    page.shows("#repeats", "etl #1")
    assert page.text("#repeats").count("deploy") == 2
    page.resize(390)
    page.resize(1440)
    page.chrome.save_screenshot("/tmp/leftovers_1440.png")
    assert (office.play("early"), office.play("undone")) == (["build", "deploy", "verify"], [])
    page.click("#repeats button")
    page.shows("h1", "Runs")
    assert office.play("undone") == ["deploy", "verify"]
