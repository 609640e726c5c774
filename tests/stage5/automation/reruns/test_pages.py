"""The console shows a run from a step before it starts."""

import re

import pytest

from tests.stage5.automation.reruns.conftest import ETL, Pipelines

pytestmark = pytest.mark.long


def recommended(page: str) -> list[str]:
    """Return the ids of the blue buttons."""
    return re.findall(r'class="(?:button )?main" id="([^"]+)"', page)


def menu(page: str) -> list[str]:
    """Return the labels in the menu that have an explanation."""
    return re.findall(r"<b>([^<]+)</b> <small>[^<]+</small>\s*</(?:a|button)>", page)


def test_a_failed_run_recommends_a_retry_until_its_job_changes(office: Pipelines) -> None:
    old = office.ended(ETL, "convert")
    browser = office.browser("ann")
    page = browser.get(f"/workflows/{old}").text
    assert (recommended(page), menu(page)) == (["retry"], ["Run again from a step", "Run again"])
    assert " disabled" not in page
    assert 'id="cancel' not in page
    office.flow("etl", ETL, description="mended")
    page = browser.get(f"/workflows/{old}").text
    assert (recommended(page), menu(page)) == (["rerun"], ["Retry failed steps", "Run again"])
    assert f'id="rerun" href="/workflows/{old}/rerun?from=convert"' in page
    assert "Duplicate and edit" not in page
    office.play(office.again(old, "convert"))
    page = browser.get(f"/workflows/{old}").text
    assert (recommended(page), len(menu(page))) == ([], 3)


def test_nothing_is_recommended_for_a_cancelled_run(office: Pipelines) -> None:
    office.flow("etl", ETL)
    run = office.start("etl")
    browser = office.browser("ann")
    assert 'id="retry"' not in browser.get(f"/workflows/{run}").text
    page = browser.followed(browser.post(f"/workflows/{run}/cancel")).text
    assert (recommended(page), menu(page)[0]) == ([], "Retry failed steps")


def test_a_failed_rollout_is_not_recommended_after_a_newer_success(office: Pipelines) -> None:
    office.flow("ship", {"install": {"onEach": ["agent-1"]}})
    old = office.start("ship")
    office.finish(f"{old}.install.0", ok=False)
    browser = office.browser("ann")
    assert recommended(browser.get(f"/workflows/{old}").text) == ["retry"]
    office.finish(f"{office.start('ship')}.install.0")
    assert recommended(browser.get(f"/workflows/{old}").text) == []


def test_the_plan_is_shown_first_and_two_clicks_start_one_run(office: Pipelines) -> None:
    path = f"/workflows/{office.ended(ETL, 'convert')}/rerun"
    browser = office.browser("ann")
    assert 'id="start"' not in browser.get(f"{path}?from=<lode>").text
    page = browser.get(f"{path}?from=load").text
    assert "is waived in your name" in page
    assert "all the work of etl#1 counts as done" in page
    form = dict(re.findall(r'name="(from|revision|request)" value="([^"]+)"', page))

    assert [browser.post(path, **form).status for _ in range(2)] == [303, 303]

    new, _ = office.runs_of("etl")
    assert "reused from etl#1" in browser.get(f"/workflows/{new}").text
    assert office.browser("bob").post(path, **form | {"request": "other"}).status == 409


def test_the_blue_button_also_starts_from_a_step_that_was_rolled_back(office: Pipelines) -> None:
    steps = ETL | {"back": {"undoes": ["convert", "load"], "when": "failure"}}
    old = office.ended(steps, "load")
    office.flow("etl", steps, description="mended")
    browser = office.browser("ann")
    page = browser.get(f"/workflows/{old}").text
    assert f'main" id="rerun" href="/workflows/{old}/rerun?from=load&amp;from=convert"' in page
    assert 'id="rerun-step"' not in page
    links = re.findall(r'href="([^"]+/rerun\?[^"]+)"', browser.get(f"/workflows/{old}/rerun").text)
    assert ['id="start"' in browser.get(link.replace("&amp;", "&")).text for link in links] == [True] * 3


def test_an_operator_is_told_why_only_an_admin_can_continue(office: Pipelines) -> None:
    old = office.ended(ETL, "load")
    office.flow("etl", ETL | {"extract": ETL["extract"] | {"content": "./other"}}, approval=True)
    page = office.browser("ann").get(f"/workflows/{old}").text
    assert recommended(page) == []
    assert "Ask an admin" in page
    assert recommended(office.browser("root").get(f"/workflows/{old}").text) == ["rerun"]
