"""In a real browser, the page of a run says what its buttons will do, and what has run before a retry."""

import pytest
from selenium.webdriver import Chrome
from selenium.webdriver.common.keys import Keys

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
    page.shows("#step-migrate", "does not run again")
    office.post("bob", f"tasks/{new}/approve")
    assert office.play(new) == ["deploy"]
