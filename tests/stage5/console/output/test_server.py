"""What the server sends of a task's output."""

import pytest

from common.domain.responses import LogPage
from stage5_ops.system.pages.output_pieces import piece_of
from tests.stage5.console.conftest import Browser, ConsoleBackend
from tests.stage5.console.output.conftest import Printer, numbered

pytestmark = pytest.mark.long


@pytest.mark.parametrize("encoding", ["utf-8", "gb18030", "utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be"])
def test_a_piece_has_the_size_of_each_line_in_bytes(encoding: str) -> None:
    # In UTF-16, these characters contain the bytes of a line feed.
    lines = ["上一\u0a05一\n", "\n", "a😀\n"]
    data = "".join([*lines, "open"]).encode(encoding)
    piece = piece_of(1, LogPage("", 0, len(data), data).read_as(encoding))
    assert piece["sizes"] == [len(line.encode(encoding)) for line in lines]


def test_the_live_tail_is_shown_without_scripts_and_is_searched(browser: Browser, backend: ConsoleBackend) -> None:
    Printer(backend, backend.submit("t", output_limit=1024)).prints(numbered(1, 999) + "\x1b[31mERROR\x1b[0m disk\n")
    assert '<span class="ink-1">ERROR</span> disk' in browser.get("/tasks/t").text
    assert "<mark>ERROR disk</mark>" in browser.get("/tasks?grep=error+disk").text


def test_the_page_of_a_long_log_says_how_much_was_not_stored(browser: Browser, backend: ConsoleBackend) -> None:
    Printer(backend, backend.submit("t", output_limit=2**17)).ends("x" * 2**18)
    for headers in ({}, {"X-Live": "1"}):
        assert "128.0 KiB in the middle" in browser.get("/tasks/t", **headers).text


def test_the_page_says_why_the_output_of_an_older_agent_stops(browser: Browser, backend: ConsoleBackend) -> None:
    backend.prints(backend.run(backend.submit("old", output_limit=1024)), "x" * 512)
    Printer(backend, backend.submit("new", output_limit=1024)).prints("x" * 600)
    assert "An older agent sends the rest" in browser.get("/tasks/old").text
    assert "An older agent sends the rest" not in browser.get("/tasks/new").text


def test_bad_requests_for_the_text_are_refused(browser: Browser, backend: ConsoleBackend) -> None:
    backend.submit("t")
    assert browser.get("/tasks/none/log/text").status == 404
    assert browser.get("/tasks/t/log/text?position=-1").status == 400
    assert browser.get("/tasks/t/log/text?encoding=none").status == 400
