"""Prints CSV that a spreadsheet opens without running formulas or changing names. Internal."""

import csv
import io
import re
from collections.abc import Iterable, Sequence

import click

from dts_tools.output.console import one_line

# In some countries, a spreadsheet begins a new cell at each semicolon.
_FORMULA = re.compile(r'(^|;)(?=[\s"]*[-+=@－＋＝＠])')
_MONTH = "jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec"
_VALUE = re.compile(rf"\W*\d|(true|false)$|({_MONTH})[a-z]*\W*\d", re.IGNORECASE)


def as_name(text: str) -> str:
    """Put an apostrophe before a name that would become a number, a date or a truth value, like 007 or may-2."""
    return f"'{text}" if _VALUE.match(text) else text


def print_csv(rows: Iterable[Sequence[str | int]]) -> None:
    """Print rows. A text that would be a formula gets an apostrophe."""
    text = io.StringIO()
    csv.writer(text, quoting=csv.QUOTE_NONNUMERIC).writerows(
        [_FORMULA.sub(r"\1'", one_line(cell)) if isinstance(cell, str) else cell for cell in row] for row in rows
    )
    # Excel reads UTF-8 only after a byte order mark.
    click.echo(text.getvalue().encode("utf-8-sig", errors="backslashreplace"), nl=False)
