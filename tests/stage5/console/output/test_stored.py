"""All stored output can be scrolled, searched, linked to and copied in a browser."""

import random
from importlib.resources import files

import pytest
from selenium.webdriver import ActionChains
from selenium.webdriver.common.keys import Keys

from common.domain.responses import LogPage
from stage5_ops.system.pages.output_html import render_output
from tests.stage5.console.output.conftest import OutputPage, Printer, numbered
from tests.stage5.console.page import Page
from tests.stage5.console.test_accessibility import COLOURS, EXTRA_RULES, _show, _violations
from tests.stage5.history.log_search.conftest import ArchivedBackend

pytestmark = pytest.mark.long

CURRENT_MATCH = """
const [found] = CSS.highlights.get("current");
const range = new Range();
range.setStart(found.startContainer, found.startOffset);
range.setEnd(found.endContainer, found.endOffset);
const box = range.getClientRects()[0];
return document.elementFromPoint(box.left + 1, box.top + 5).closest("#log") && range.toString();
"""
WATCH_CLIPBOARD = "addEventListener('copy', (event) => (window.copied = event.clipboardData.getData('text/plain')))"
DRAW_BOTH = """
const [parts, html] = arguments;
const writer = new BlockWriter(1);
for (const text of parts) writer.add({ position: writer.end, end: writer.end + text.length, text });
const classesAt = (row, at) => row.spans.find((span) => span.from <= at && at < span.to)?.classes ?? "";
const rows = writer.blocks().flatMap((block) => block.rows());
const nodes = [...new DOMParser().parseFromString(`<pre>\\n${html}</pre>`, "text/html").body.firstChild.childNodes];
return [
  rows.flatMap((row) => [...row.text].map((character, at) => character + classesAt(row, at))),
  nodes.flatMap((node) => [...node.textContent].map((character) => character + (node.className ?? ""))),
];
"""


def test_each_of_a_million_lines_can_be_reached(page: OutputPage, backend: ArchivedBackend) -> None:
    backend.ran("t", "".join(f"{number}\n" for number in range(1, 1_000_001)))
    page.open("/tasks/t")
    assert page.visible()[-1] == "1000000"
    page.scroll(-page.run("return log.scrollHeight") // 2)
    middle = int(page.visible()[1])
    assert 490_000 < middle < 510_000
    for _ in range(10):
        page.scroll(-20 * page.row(page.visible()[1]).size["height"])
    assert int(page.visible()[1]) == middle - 200
    assert page.run("return log.querySelectorAll('.log-row').length") < 500
    page.type("#log", Keys.HOME)
    assert page.visible()[0] == "1"
    page.press(Keys.END)
    assert page.visible()[-1] == "1000000"


def test_a_text_is_found_where_a_huge_line_is_split(page: OutputPage, backend: ArchivedBackend) -> None:
    backend.ran("t", "x" * (2**20 - 3) + "needle" + "x" * 2**20)
    page.open("/tasks/t")
    page.search("needle", "1 / 1")
    assert page.run(CURRENT_MATCH) == "needle"
    assert len(page.text("#log")) < 100_000
    page.click(".log-more")
    page.click("[data-tool=wrap]")
    page.click("[data-tool=next]")
    assert page.run(CURRENT_MATCH) == "needle"


def test_both_searches_find_a_text_through_colours_in_the_archive(page: OutputPage, backend: ArchivedBackend) -> None:
    error = "\x1b[31mERROR\x1b[0m disk (磁盘) "
    backend.ran("t", f"{error}a\n{numbered(2, 20_000)}{error}b\n{numbered(20_002, 50_000)}")
    backend.mover.settle()
    Page.open(page, "/tasks?grep=error+disk+(磁")
    page.click(".found-line a")
    page.shows("#tools small", "2 / 2")
    page.sees("(磁盘) b")
    assert page.run(CURRENT_MATCH) == "ERROR disk (磁"
    page.click("[data-tool=next]")
    page.sees("(磁盘) a")
    page.search("LINE 4999", "1 / 11")
    page.press(Keys.SHIFT, Keys.ENTER)
    page.counts("11 / 11")
    page.sees("line 49999")
    page.search("31m", "0 / 0")


def test_the_keyboard_makes_a_link_to_a_line(page: OutputPage, backend: ArchivedBackend) -> None:
    backend.ran("t", numbered(1, 5000))
    page.open("/tasks/t")
    page.type("#log", Keys.CONTROL, "f")
    page.press("line 1234", Keys.ENTER)
    page.type("#log", Keys.ENTER, Keys.DOWN, Keys.ENTER)
    assert page.chrome.current_url.endswith("/tasks/t?attempt=1&line=1235")
    page.open("/tasks/t?attempt=1&line=1235")
    assert page.text(".linked") == "line 1235"
    page.sees("line 1235")


def test_a_link_says_if_its_target_is_not_there(page: OutputPage, backend: ArchivedBackend) -> None:
    Printer(backend, backend.submit("t", output_limit=1024)).ends("10 %\r99 %\n" + numbered(2, 5000))
    for query in ("line=3000", "line=x", "byte=-1", "byte=9000"):
        page.open(f"/tasks/t?{query}")
        assert "not in the stored output" in page.text("#log-note")
    page.sees("KiB left out")
    page.open("/tasks/t?find=10+%25")
    assert "overwritten" in page.text("#log-note")


def test_a_copy_includes_the_lines_that_are_not_drawn(page: OutputPage, backend: ArchivedBackend) -> None:
    text = numbered(1, 2000) + "\n" + "long" * 3000 + "\n" + numbered(2003, 5000)
    backend.ran("t", text)
    page.open("/tasks/t?line=100")
    page.run(WATCH_CLIPBOARD)
    page.row("line 100").click()
    page.scroll(10**6)
    keys = ActionChains(page.chrome).key_down(Keys.SHIFT).click(page.row("line 4990")).key_up(Keys.SHIFT)
    keys.key_down(Keys.CONTROL).send_keys("c").key_up(Keys.CONTROL).perform()
    assert page.waits_for("window.copied") == text[text.index("\nline 101") : text.index("\nline 4991")]
    page.click(".log-more")
    page.click("[data-tool=copy]")
    assert page.run("return copied") == text


def test_the_script_draws_output_as_the_server_does(page: OutputPage, backend: ArchivedBackend) -> None:
    tokens = ["text", "中文", "<b>", "\n", "\r", "\b", "\t", "\x07", "\u202e", "\x1b]0;title\x07", "\x1b(B", "\x1b[2A"]
    tokens += ["\x1b[K", "\x1b[1K", "\x1b[2K", "\x1b[m", "\x1b[1;38;2;200;30;90m"]
    styles = [f"\x1b[{code}m" for code in range(110)] + [f"\x1b[48;5;{colour}m" for colour in range(0, 256, 5)]
    text = "".join(random.Random(1).choices(tokens * 30 + styles, k=5000)) + "\n"
    html = render_output(LogPage(text, 0, 0))
    page.open(f"/tasks/{backend.submit('t')}")
    in_browser, on_server = page.run(DRAW_BOTH, [text[at : at + 7] for at in range(0, len(text), 7)], str(html))
    assert in_browser == on_server


def test_the_output_fits_a_phone_and_has_no_barriers(page: OutputPage, backend: ArchivedBackend) -> None:
    Printer(backend, backend.submit("t", output_limit=1024)).ends(COLOURS * 100)
    for width, scheme, language, gap in ((1280, "light", "en", "left out"), (360, "dark", "zh-CN", "此处省略")):
        page.resize(width)
        _show(page.chrome, scheme)
        page.open(f"/language?to={language}&back=/tasks/t%3Fline%3D2")
        page.search("red", "1 / 14")
        page.sees(gap)
        page.run((files("axe_core_python") / "axe.min.js").read_text())
        assert _violations(page.chrome, language, {"rules": EXTRA_RULES}) == []
        assert page.run("return document.documentElement.scrollWidth") <= width
    # Chromium warns of the canvas with which axe-core recognizes icons.
    assert [entry for entry in page.complaints() if "Canvas2D" not in entry["message"]] == []
