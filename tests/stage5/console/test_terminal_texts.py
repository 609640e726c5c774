"""Pages have no notation that is meant for terminals, and leave the text of users as it is."""

import html
import re
from typing import Any

import pytest

from common.text.phrases import phrase
from stage5_ops.base.machines import placements_of
from stage5_ops.console.catalogue import LANGUAGES, load_catalogue
from stage5_ops.console.formats import format_output, quote_code
from stage5_ops.console.task_summary import event
from stage5_ops.system.pages.fields import settings_of
from tests.stage5.automation.jobs.console.sample_jobs import put, start
from tests.stage5.automation.jobs.references.test_agents import enroll
from tests.stage5.console.conftest import Browser, ConsoleBackend

pytestmark = pytest.mark.long

OWN = 'echo `date` {"a": 1.0} <b>'
WEB = {"onEach": True, "labels": {"role": "web"}}
BUILD = {"content": OWN, "timeout": 1800, "env": {"NOTE": OWN}, "returns": "text", "notify": "https://example.org/a"}
INSTALL = {"content": "true", "params": {"built": {"task": "build"}}, "onlyIf": {"task": "build", "equals": "ok"}}
STEPS = {
    "build": BUILD,
    "install": INSTALL | WEB,
    "deploy": {"job": "machine", "needs": "install", "atOnce": [1, "25%"]} | WEB,
    "rollback": {"content": "true", "onEach": {"reached": "deploy"}, "undoes": "deploy", "when": "failure"},
}
MACHINE = {"workflow": {"tasks": {"drain": {"content": "true", "labels": {"role": "balancer"}}}}}
RELEASE = {"description": OWN, "approval": True, "workflow": {"tasks": STEPS}}
LEAKS = re.compile(
    r""".{0,40}(?:`|\{["']|\[["']|sha256:|: \d+\.0\b(?! )|NAME=value|[(（]JSON|\(ids\)|# job|<code).{0,40}"""
)


def visible(page: str) -> str:
    """Return the text and the tooltips of a page, without the JSON that people open on purpose."""
    page = re.sub("<summary>JSON</summary>.*?</details>", "", page, flags=re.DOTALL)
    return html.unescape(" ".join([re.sub("<[^>]*>", "", page), *re.findall(' title="([^"]*)"', page)]))


@pytest.mark.parametrize("language", LANGUAGES)
def test_the_pages_of_a_release_are_written_for_a_browser(
    browser: Browser, backend: ConsoleBackend, language: str
) -> None:
    backend.leases.take("web1", "b", 600, {"slots": 4, "labels": '{"role": "web"}'})
    enroll(backend.store, web1="web", web2="web")
    put(backend, "machine", MACHINE)
    put(backend, "release", RELEASE)
    run = start(backend, "release")
    backend.service.find_problems(backend.store)
    browser.get(f"/language?to={language}&back=/")
    paths, texts = ["/", f"/approvals/{run}.build"], {}
    for path in paths:
        page = browser.get(path)
        assert page.status < 400, path
        texts[path] = visible(page.text)
        links = re.findall('href="(/(?:jobs|runs|workflows|tasks|approvals|agents|problems|audit)[^"#?]*)', page.text)
        links.append(page.headers.get("Location", "/").partition("#")[0])
        paths.extend(
            link for link in map(html.unescape, links) if link not in paths and not link.endswith(("/new", "/log"))
        )
    texts["error"] = visible(browser.post("/new-job", text="jobId: a\nafter: []").text)
    assert {path: found for path, text in texts.items() if (found := LEAKS.findall(text.replace(OWN, "")))} == {}
    for path in ("/jobs/release", "/jobs/release/definition", f"/tasks/{run}.build", f"/approvals/{run}.build"):
        assert OWN in texts[path], path


def test_only_the_backticks_of_dts_become_code() -> None:
    message = phrase("any", "{} failed; run `dts retry {}`", "`a` <b>", "x`y")
    assert format_output(message) == "`a` &lt;b&gt; failed; run <code>dts retry x`y</code>"
    assert quote_code(message) == "`a` <b> failed; run “dts retry x`y”"
    assert format_output("`a`") == quote_code("`a`") == "`a`"
    assert format_output(load_catalogue("en")("jobs.delete-refused", why="`a`")) == "Not removed: `a`"


def test_a_job_says_which_step_runs_where(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "machine", MACHINE)
    put(backend, "release", RELEASE)
    page = visible(browser.get("/jobs/release").text)
    assert "build – any one agent" in page
    assert "install – every agent with role=web" in page
    assert "deploy – every agent with role=web, each with its own run of machine" in page
    assert "rollback – every agent that deploy reached" in page
    assert "every agent with role=web" in visible(browser.get("/jobs").text)


@pytest.mark.parametrize(
    ("step", "expected"),
    [
        ({"labels": {"role": "web"}}, ("one-with", ["role=web"], "")),
        ({"labels": {"dts.agent": "a"}}, ("named", ["a"], "")),
        ({"onEach": ["b", "a"]}, ("named", ["b", "a"], "")),
        ({"onEach": {"from": "hosts"}}, ("parameter", ["hosts"], "")),
        ({"onEach": {"reached": "deploy"}}, ("reached", ["deploy"], "")),
        ({"shards": 3}, ("spread", [], "")),
        ({"job": "child"}, ("job", ["child"], "")),
        ({"job": "child"} | WEB, ("each-with", ["role=web"], "child")),
    ],
)
def test_each_way_to_choose_machines_is_told_apart(step: dict[str, Any], expected: tuple[object, ...]) -> None:
    (place,) = placements_of({"workflow": {"tasks": {"a": step, "b": step}}})
    assert (place["how"], place["names"], place["job"]) == expected


def test_the_details_of_a_step_have_no_hashes_or_internal_names() -> None:
    words, task = load_catalogue("en"), {"files": "sha256:" + "a" * 64, "workflow": "01M", "needs": ["01M.build"]}
    assert [(label, visible(str(value))) for label, value in settings_of(task, words)] == [("Needs", "build")]
    assert event({"verb": "resolve", "from": "PENDING", "to": "PENDING"}, words) == "The step was prepared."


def test_a_list_of_machines_does_not_look_like_a_choice(browser: Browser, backend: ConsoleBackend) -> None:
    steps = {"build": {"content": "true"}, "install": {"content": "true", "onEach": ["web1", "web2"]}}
    put(backend, "release", {"workflow": {"tasks": steps}})
    assert "each of web1 web2" in visible(browser.get("/jobs").text)
