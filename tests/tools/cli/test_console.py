"""Printed text is escaped, whatever a task contains."""

import contextlib
import io
import json
import sys
from collections.abc import Callable

import click
import pytest

from dts_tools.output import console
from dts_tools.output.console import Cell

HOSTILE = "\x1b[31mred\x1b[0m [bold]b[/] \x07\t\u202eevil\x9b1m\udcff\r\nend"


class Terminal(io.StringIO):
    def isatty(self) -> bool:
        return True


@pytest.fixture(autouse=True)
def _wide_colourful_terminal(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    monkeypatch.setenv("TERM", "xterm-256color")


def on_a_terminal(show: Callable[[], None]) -> str:
    with contextlib.redirect_stdout(Terminal()) as screen:
        show()
    return screen.getvalue()


def test_control_characters_are_escaped() -> None:
    assert console.one_line(HOSTILE) == (r"\x1b[31mred\x1b[0m [bold]b[/] \x07\t\u202eevil\x9b1m\xff\r\nend")


def test_many_lines_keeps_only_line_ends_and_tabs() -> None:
    assert console.many_lines("a\tb\nc\x1b\r") == "a\tb\nc\\x1b\\r"


def test_text_in_any_language_is_unchanged() -> None:
    assert console.one_line("任务 – übung 👩‍🚀") == "任务 – übung 👩‍🚀"


def test_a_table_in_a_pipe_has_tab_separated_rows(capsys: pytest.CaptureFixture[str]) -> None:
    console.print_table(("id", "when"), [("a\tb", Cell("3 s ago", plain="2026-11-07T00:00:00Z")), ("c\nd", "")])
    assert capsys.readouterr().out == "a\\tb\t2026-11-07T00:00:00Z\nc\\nd\t\n"


def test_details_in_a_pipe_are_name_tab_value(capsys: pytest.CaptureFixture[str]) -> None:
    console.print_details([("name", "x"), ("result", "two\nlines\n")])
    assert capsys.readouterr().out == "name\tx\nresult\ttwo\\nlines\\n\n"


def failed_row() -> None:
    console.print_table(("task id", "status"), [("t1", console.status_cell("FAILED"))])


def test_a_table_on_a_terminal_has_headings_and_colours() -> None:
    heading, row = on_a_terminal(failed_row).splitlines()
    assert "TASK ID" in heading
    assert "\x1b[1;31mFAILED" in row


def test_no_color_is_respected(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("NO_COLOR", "1")
    assert "31m" not in on_a_terminal(failed_row)
    assert not console.colour_wanted(Terminal())


def test_no_control_sequence_of_a_task_reaches_a_terminal(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TERM", "dumb")

    def show() -> None:
        console.print_table(("name",), [(HOSTILE,)])
        console.print_details([("result", HOSTILE)])

    shown = on_a_terminal(show)
    assert shown.count("[bold]b[/]") == 2
    assert not {*"\x1b\x07\u202e\x9b\r"} & set(shown)


def table(rows: list[tuple[str, ...]], **layout: list[str]) -> list[str]:
    shown = on_a_terminal(lambda: console.print_table(("id", "type", "took", "text"), rows, **layout))
    return click.unstyle(shown).splitlines()


def test_the_least_useful_column_is_dropped_before_a_name_is_cut() -> None:
    _, row = table([("i" * 40, "SHELL", "3s", "n" * 30)], elastic=["text"], optional=["took", "type"])
    assert row.split() == ["i" * 40, "3s", "n" * 30]


@pytest.mark.parametrize("width", [1, 40, 80, 120])
def test_ids_and_commands_stay_in_one_piece(width: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", str(width))
    command = f"dts approve {'a' * 60}"
    shown = "\n".join(table([("i" * 128, "SHELL", "3s", f"waits for approval: {command}")]))
    assert "i" * 128 in shown.split()
    assert command in shown


def test_a_long_message_is_wrapped_in_its_column() -> None:
    _, first, second = table([("t1", "SHELL", "3s", "word " * 20)], optional=["took"])
    assert (first.index("word"), (first + second).count("word")) == (second.index("word"), 20)


def test_wide_and_escaped_characters_are_cut_by_their_width(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "50")
    rows = 2 * [("0" * 26, console.status_cell("FAILED"), "\x07" + "任务" * 50)]
    shown = on_a_terminal(lambda: console.print_table(("id", "status", "name"), rows, elastic=["name"]))
    heading, *lines = shown.splitlines()
    assert "STATUS" in heading
    assert lines == len(rows) * [f"{'0' * 26}  \x1b[1;31mFAILED\x1b[0m  \\x07任务任务 …"]


def test_a_document_is_one_json_value_without_raw_control_characters(capsys: pytest.CaptureFixture[str]) -> None:
    console.print_json({"name": HOSTILE, "zh": "任务"})
    text = capsys.readouterr().out
    assert json.loads(text) == {"name": HOSTILE.replace("\udcff", "\ufffd"), "zh": "任务"}
    assert "任务" in text
    assert not {*"\x1b\x07\u202e\x9b\r\x7f"} & set(text)


def test_a_document_can_be_printed_in_any_encoding(monkeypatch: pytest.MonkeyPatch) -> None:
    raw = io.BytesIO()
    monkeypatch.setattr(sys, "stdout", io.TextIOWrapper(raw, encoding="ascii", write_through=True))
    console.print_json({"zh": "任务é"})
    assert json.loads(raw.getvalue()) == {"zh": "任务é"}
