"""The options --notify, --notify-on and --notify-header of the commands that create tasks and schedules."""

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import click

from dts_tools.cli.options import F

if TYPE_CHECKING:
    from common.features.notifications.receivers import NotifyValue

HEADER_HELP = "A header for the webhook, like 'Authorization: Bearer abc'; @FILE reads it from a file."


def notify_options(command: F) -> F:
    """Add the options. The command gets `notify`, `notify_on` and `notify_header`, for `notify_from`."""
    events = (
        "Which events, comma-separated: failed, recovered, missed, late, approval, warning, problem, resolved, "
        "succeeded.  [default: all but succeeded]"
    )
    for name, metavar, text in (
        ("--notify-header", "HEADER", HEADER_HELP),
        ("--notify-on", "EVENTS", events),
        ("--notify", "URL", "Notify this webhook, chat or mailto: address of failures (repeatable)."),
    ):
        command = click.option(name, metavar=metavar, multiple=True, help=text)(command)
    return command


def notify_from(urls: Sequence[str], on: Sequence[str], headers: Sequence[str]) -> NotifyValue | None:
    """Return the field `notify` for the options, or None without them. Raises click.UsageError."""
    urls = [url for url in urls if url]
    if not urls:
        if on or headers:
            raise click.UsageError("--notify-on and --notify-header need a receiver: add --notify URL.")
        return None
    from common.features.notifications.options import notify_from_options

    try:
        return notify_from_options(urls, on, header_lines(headers))
    except ValueError as error:
        raise click.UsageError(f"--notify: {error}.") from None


def header_lines(headers: Sequence[str]) -> list[str]:
    """Return the headers, with the lines of the file for each @FILE. Raises click.UsageError."""
    from common.domain.errors import BadText
    from common.text.decoding import decode_text

    lines = []
    for header in headers:
        try:
            text = decode_text(Path(header[1:]).read_bytes(), repr(header[1:])) if header.startswith("@") else header
        except OSError as error:
            raise click.UsageError(f"Can't read the header from {header[1:]!r}: {error.strerror}.") from None
        except BadText as error:
            raise click.UsageError(f"{error}.") from None
        # An empty header stays, so that it is refused.
        lines += [line for line in text.splitlines() if line.strip()] or [""]
    return lines
