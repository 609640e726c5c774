"""An admin adds, changes and removes a job's hook in the console."""

import json
import re
from collections.abc import Iterator
from typing import Any

import pytest
from selenium.webdriver import Chrome

from common.settings import Settings
from stage5_ops.access.secrets.operations import StoreSecrets
from stage5_ops.access.tokens.operations import issue
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.operations import StoreJobs
from tests.stage4.api.conftest import ApiClient
from tests.stage5.access.secrets.conftest import Manager
from tests.stage5.automation.jobs.conftest import put
from tests.stage5.automation.jobs.console.sent_forms import conflicts_in, seen_in
from tests.stage5.automation.webhooks.conftest import HOOK, change, push
from tests.stage5.console.conftest import Browser, ConsoleApp
from tests.stage5.console.page import Page

PLAIN = {"params": {"commit": {"type": "text"}}, "task": {"content": "make"}}


@pytest.fixture
def console(api: ApiClient, backend: Manager) -> Iterator[ConsoleApp]:
    put(api, "deploy", PLAIN)
    console = ConsoleApp(backend.service, Settings.load({}, api="api-1"))
    yield console
    console.close()


def hook_of(backend: Manager, job_id: str) -> Any:
    job: Any = StoreJobs.on(backend.service).job(job_id)
    return job.get("hook")


def secret_names(backend: Manager) -> list[str]:
    return [secret["name"] for secret in StoreSecrets.on(backend.service).list_secrets()["secrets"]]


def shown_revision(browser: Browser, job_id: str) -> str:
    return str(re.findall('name="revision" value="([0-9]+)"', browser.get(f"/jobs/{job_id}/hook").text)[0])


@pytest.mark.long
def test_a_hook_is_added_from_the_page_of_a_job_and_survives_an_edit(
    chrome: Chrome, console: ConsoleApp, api: ApiClient
) -> None:
    page = Page(chrome, console)
    page.open("/jobs/deploy")
    page.click(".tabs [href$=hook]")
    page.type("[name=only]", "/ref = refs/heads/main\n/ref = refs/tags/*")
    page.click("#save")
    page.shows(".at-field", "Give the path of commit")
    page.type("[name=pointer-commit]", "/after\n")
    page.shows("#hook-url", "/api/v1/hooks/deploy")
    secret = page.text("#hook-secret")
    page.open("/jobs/deploy/edit")
    page.type("[name=description]", "Ships it\n")
    page.shows(".about", "Ships it")
    assert push(api, secret=secret, job="deploy").json["outcome"] == "started"
    assert push(api, {"ref": "refs/heads/old"}, secret=secret, job="deploy").json["outcome"] == "filtered"
    page.click(".tabs [href$=hook]")
    page.shows("main", "Started")
    assert secret not in chrome.page_source


def test_a_refused_hook_leaves_no_secret(console: ConsoleApp, backend: Manager) -> None:
    form = {"revision": "1", "pointer-commit": "/after", "only": "ref is main"}
    refused = console.browser().post("/jobs/deploy/hook", **form)
    assert (refused.status, 'data-field="only"' in refused.text) == (422, True)
    assert (hook_of(backend, "deploy"), secret_names(backend)) == (None, ["build-hook"])


def test_a_new_secret_replaces_no_other_and_needs_tls(console: ConsoleApp, backend: Manager) -> None:
    backend.put("deploy.hook", "of-somebody-else", jobs=["other"])
    form = {"revision": "1", "pointer-commit": "/after"}
    assert "has no TLS" in console.browser().post("/jobs/deploy/hook", None, {"X-Forwarded-Proto": "http"}, **form).text
    assert console.browser().post("/jobs/deploy/hook", **form).status == 201
    assert hook_of(backend, "deploy")["secret"] == "deploy.hook2"


def test_a_form_changes_only_the_hook_that_it_has_shown(console: ConsoleApp, api: ApiClient, backend: Manager) -> None:
    browser = console.browser()
    old = shown_revision(browser, "build")
    change(api, events=["release"])
    assert browser.post("/jobs/build/hook", revision=old, remove="1").status == 412
    form = {"secret": "build-hook", "events": "push, release", "only": "/ref = refs/heads/main"}
    browser.post("/jobs/build/hook", revision=shown_revision(browser, "build"), **form, **{"pointer-commit": "/after"})
    assert hook_of(backend, "build") == HOOK | {"events": ["push", "release"]}
    browser.post("/jobs/build/hook", revision=shown_revision(browser, "build"), remove="1")
    assert (hook_of(backend, "build"), secret_names(backend)) == (None, ["build-hook"])


def opened_form(browser: Browser, job_id: str) -> dict[str, Any]:
    """Return what a browser sends for the untouched form."""
    seen = seen_in(browser.get(f"/jobs/{job_id}/hook"))
    return {**json.loads(seen), "seen": seen, "revision": shown_revision(browser, job_id)}


def test_changes_of_different_fields_are_both_kept(console: ConsoleApp, api: ApiClient, backend: Manager) -> None:
    browser = console.browser()
    mine = opened_form(browser, "build") | {"pointer-commit": "/head"}
    change(api, events=["release"])
    assert browser.post("/jobs/build/hook", **mine, remove="1").status == 412
    assert browser.post("/jobs/build/hook", **mine).status == 303
    assert hook_of(backend, "build") == HOOK | {"events": ["release"], "params": {"commit": "/head"}}


def test_a_conflict_keeps_what_was_typed(console: ConsoleApp, api: ApiClient) -> None:
    browser = console.browser()
    mine = opened_form(browser, "build") | {"events": "tag"}
    change(api, events=["release"])
    shown = browser.post("/jobs/build/hook", **mine)
    assert conflicts_in(shown)[1:] == ["release", "tag"]
    assert 'name="events" value="tag"' in shown.text
    assert 'id="hook-settings" open' in shown.text


def test_a_hook_that_was_removed_comes_back_only_after_a_question(console: ConsoleApp, backend: Manager) -> None:
    browser = console.browser()
    mine = opened_form(browser, "build")
    browser.post("/jobs/build/hook", **mine, remove="1")
    shown = browser.post("/jobs/build/hook", **mine)
    assert ("has removed it" in shown.text, hook_of(backend, "build")) == (True, None)


def test_an_admin_first_sees_what_an_operator_has_changed_meanwhile(console: ConsoleApp, backend: Manager) -> None:
    browser, jobs = console.browser(), StoreJobs.on(backend.service)
    jobs.put_job("tidy", Job.of({"task": {"content": "sweep"}}), "otto")
    mine = opened_form(browser, "tidy") | {"events": "tag"}
    jobs.put_job("tidy", Job.of({"task": {"content": "burn"}}), "otto")
    shown = browser.post("/jobs/tidy/hook", **mine)
    assert (shown.status, hook_of(backend, "tidy")) == (412, None)
    assert "content: burn" in shown.text
    assert 'name="events" value="tag"' in shown.text


def test_an_operator_finds_the_page_and_learns_whom_to_ask(console: ConsoleApp, backend: Manager) -> None:
    browser = Browser(console.app.test_client())
    browser.log_in(issue(backend.service, "otto", "operator", None, "cli")["token"])
    assert 'href="/jobs/deploy/hook"' in browser.get("/jobs/deploy").text
    assert "Ask an admin" in browser.get("/jobs/deploy/hook").text
    assert browser.post("/jobs/deploy/hook", revision="1").status == 403


def test_an_admin_sees_the_command_of_an_operator_that_a_hook_makes_trusted(
    console: ConsoleApp, backend: Manager
) -> None:
    StoreJobs.on(backend.service).put_job("tidy", Job.of({"task": {"content": "sweep"}}), "otto")
    assert "content: sweep" in console.browser().get("/jobs/tidy/hook").text
    assert "vouching" not in console.browser().get("/jobs/build/hook").text


def test_a_copy_of_a_job_does_not_share_its_hook(console: ConsoleApp) -> None:
    assert "build-hook" not in console.browser().get("/new-job?from=build").text
