"""The console serves the manual, and hints link to it."""

import re
from urllib.parse import unquote

import pytest

from common.domain.result import Reason, failure
from common.features.workflows.workflow import Workflow
from common.text.phrases import phrase
from dts_tools.manual import INDEXES, groups, names, paths
from stage5_ops.console.catalogue import LANGUAGES, load_catalogue
from stage5_ops.console.formats import format_output, quote_code
from stage5_ops.console.manual import manual_page
from stage5_ops.system.pages.manual import GROUPS, PATHS
from tests.stage5.console.conftest import Browser, ConsoleBackend
from tests.stage5.console.test_terminal_texts import visible

pytestmark = pytest.mark.long


def test_the_menu_leads_to_every_page(browser: Browser) -> None:
    assert 'href="/manual"' in browser.get("/jobs").text
    assert GROUPS.keys() == groups().keys()
    assert PATHS.keys() == paths().keys()
    assert set(re.findall('href="/manual/(.+?)"', browser.get("/manual").text)) == set(names()) - set(INDEXES)
    assert 'href="#the-user-column"' in browser.get("/manual/crontab").text
    assert '<article class="card manual" lang="zh-CN">' in browser.get("/manual/guide.zh-CN").text


def test_other_files_are_not_served(browser: Browser) -> None:
    assert {browser.get(f"/manual/{name}").status for name in ("nothing", "LICENSE", "site.yml")} == {404}


def test_each_link_of_the_manual_has_its_target() -> None:
    for name in names():
        html = manual_page(name).html
        assert not re.search('<img|&lt;!--| style="|href="(?!http|/manual/)', html), name
        for target, anchor in re.findall('href="/manual/([^"#]+)#(.+?)"', html):
            assert f'<a name="{unquote(anchor)}">' in manual_page(target).html, (name, target)


@pytest.mark.parametrize("language", LANGUAGES)
def test_no_text_of_the_console_names_the_command(language: str) -> None:
    words = load_catalogue(language)
    assert [text_id for text_id in words.texts if "dts docs" in str(format_output(words.get(text_id)))] == []


def test_a_hint_is_a_link_or_in_a_tooltip_words() -> None:
    message = phrase("any", "{} is lost. `dts docs agents#outages` helps", "<b>")
    link = "<a class='hint' href='/manual/agents#outages'>The manual</a>"
    assert format_output(message) == f"&lt;b&gt; is lost. {link} helps"
    assert quote_code(message) == "<b> is lost. The manual helps"
    assert "<a" not in str(format_output(phrase("any", "`dts docs {}`", "a'b")))


def test_the_error_of_an_agent_gets_a_link_and_a_command_stays_as_it_is(
    browser: Browser, backend: ConsoleBackend
) -> None:
    workflow = Workflow.of({"tasks": {"a": {"content": "echo `dts docs jobs`"}}})
    backend.service.submit_workflow("w", workflow, "tester")
    backend.ends(backend.run("w.a"), failure(Reason.EXECUTOR_ERROR, "no <b>. See `dts docs sandbox`"))
    page = browser.get("/workflows/w").text
    assert "no &lt;b&gt;. See <a class='hint' href='/manual/sandbox'>the manual</a>" in page
    assert set(re.findall(r"dts docs \w+", visible(page))) == {"dts docs jobs"}


def test_the_warning_after_a_form_has_its_link_in_chinese(browser: Browser) -> None:
    browser.get("/language?to=zh-CN")
    page = browser.followed(browser.post("/tasks/new", content="docker run alpine true"))
    assert "href='/manual/containers'>手册</a>" in page.text.partition("<main")[0]
