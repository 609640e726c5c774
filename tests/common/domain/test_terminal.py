"""The terminal emulation keeps colours and progress bars, and removes harmful sequences."""

import pytest

from common.text.terminal import PLAIN, LineRenderer, Style, StyledText, TerminalFilter, render_plain


@pytest.mark.parametrize(
    ("printed", "shown"),
    [
        ("plain 任务 🎉\n\ttext\n", "plain 任务 🎉\n\ttext\n"),
        ("10%\r20%\x1b[K\r\n", "10%\r20%\x1b[K\r\n"),
        ("\x1b[1;31mred\x1b[0m \x1b[38;5;208morange\x1b[m", "\x1b[1;31mred\x1b[0m \x1b[38;5;208morange\x1b[m"),
        ("\x1b[8mhidden\x1b[5;32mblinks", "hidden\x1b[32mblinks"),
        ("\x1b[2J\x1b[10;10H\x1b[3A\x1b[?1049h\x1bcmoved", "moved"),
        ("\x1b]0;title\x07\x1b]52;c;c2VjcmV0\x07\x1bPq#0\x1b\\after", "after"),
        ("\x1b]8;;http://evil.example\x1b\\link\x1b]8;;\x1b\\", "link"),
        ("\x9b2J\x9d0;title\x9cC1 controls too", "C1 controls too"),
        ("bell\x07 nul\0 \u202eturned", "bell\\x07 nul\\x00 \\u202eturned"),
        ("\x1b]unfinished\nnext line", "\\x1b]unfinished\nnext line"),
    ],
)
def test_colours_and_line_changes_are_kept_and_other_sequences_removed(printed: str, shown: str) -> None:
    assert TerminalFilter().cleaned(printed, last=True) == shown
    screen = TerminalFilter()
    assert "".join(screen.cleaned(one) for one in printed) + screen.cleaned("", last=True) == shown, "in any pieces"


def test_colours_can_be_switched_off() -> None:
    assert TerminalFilter().cleaned("\x1b[31mred\x1b[0m", colour=False) == "red"


@pytest.mark.parametrize(
    ("printed", "shown"),
    [
        ("10%\r50%\r100%\ndone", "100%\ndone"),
        ("loading...\rok\x1b[K\n", "ok\n"),
        ("loading...\r\x1b[2Kok\n", "ok\n"),
        ("long line\rshort\n", "shortline\n"),
        ("ab\b\bcd\r\nnext", "cd\nnext"),
        ("\x1b[32mPASS\x1b[0m\n", "PASS\n"),
    ],
)
def test_only_the_last_state_of_a_line_is_shown(printed: str, shown: str) -> None:
    assert render_plain(printed) == shown


def test_a_progress_bar_stays_one_line_and_keeps_its_colours() -> None:
    lines = LineRenderer()
    for percent in range(100):
        assert lines.feed(f"\r\x1b[32m{percent}%\x1b[0m") == []
    assert lines.open_line == [StyledText("99%", Style(colour=2))]
    assert lines.feed("\nnext") == [[StyledText("99%", Style(colour=2))]]
    assert lines.open_line == [StyledText("next", PLAIN)]
