"""`dts notify`: tests receivers of notifications, and shows what was sent."""

from collections.abc import Sequence
from itertools import islice
from typing import Any

import click

from common.domain.errors import Unready
from dts_tools.cli.groups import Group
from dts_tools.cli.notify_options import HEADER_HELP, header_lines
from dts_tools.cli.options import json_option, tasks_option
from dts_tools.output.console import Cell, on_terminal, print_json, print_note, print_table
from dts_tools.output.exit_codes import ExitCode

PATIENCE = 20.0
"""How many seconds to wait for the result of a test."""
ROW = ("created", "event", "about", "to", "state", "tries", "error")


@click.group(cls=Group, short_help="Test and list notifications.")
def notify() -> None:
    """Test and list notifications. Tasks, workflows and schedules say in `notify` who is notified when they fail.

    \b
    Examples:
      dts notify test https://example.com/hook
      dts notify list
      dts submit /usr/local/bin/backup --notify mailto:ops@example.com
    """


@notify.command(short_help="Send a test to a receiver.")
@click.argument("url", default="")
@click.option("-H", "--header", "lines", metavar="HEADER", multiple=True, help=HEADER_HELP)
@json_option
@tasks_option
@click.pass_context
def test(ctx: click.Context, url: str, lines: Sequence[str], as_json: bool, redis_url: str | None) -> None:
    """Send a test to URL, and show the answer. Without URL it goes to the server's receiver, or to your project's.

    A task-manager sends it, with the same settings as other notifications.

    \b
    Examples:
      dts notify test https://example.com/hook
      dts notify test https://example.com/hook --header 'Authorization: Bearer abc'
      dts notify test mailto:ops@example.com

    \b
    Exit codes: 0 accepted by the receiver · 1 not accepted · 2 URL can't be used · 5 no server, or no task-manager
    """
    from dts_tools.cli.connection import open_tasks
    from stage5_ops.automation.notifications.operations import receiver_for_test
    from stage5_ops.automation.notifications.terminal import NotificationClient

    try:
        headers = receiver_for_test(url, header_lines(lines)).get("headers")
    except ValueError as error:
        raise click.UsageError(f"{error}.") from None
    with open_tasks(ctx, redis_url) as connection:
        found = NotificationClient(connection.http).test_notification(url, PATIENCE, headers=headers)
    if as_json:
        print_json(found)
    elif found["state"] == "waiting":
        raise Unready(
            f"no result after {PATIENCE:g} s: receivers are slow, or no task-manager of stage 4 or 5 runs. "
            "`dts notify list` will show it"
        )
    elif found["state"] == "sent":
        print_note(f"{found['to']} accepted the test.")
    else:
        print_note(f"{found['to']} did not get the test: {found['error']}")
    if found.get("answer") and not as_json:
        print_note(f"Its answer: {found['answer']}")
    ctx.exit(ExitCode.OK if found["state"] == "sent" else ExitCode.FAILED)


@notify.command("list", short_help="List notifications, newest first.")
@click.option("-l", "--limit", type=click.IntRange(1, 10_000), default=50, show_default=True, help="At most so many.")
@click.option("--failed", is_flag=True, help="Only those that were not accepted so far.")
@json_option
@tasks_option
@click.pass_context
def list_notifications(ctx: click.Context, limit: int, failed: bool, as_json: bool, redis_url: str | None) -> None:
    """List notifications, newest first: what was sent, and what could not be sent and why.

    They are kept for seven days. In a pipe the columns are: created, event, about, to, state, tries, error.

    \b
    Examples:
      dts notify list --failed
      dts notify list --json | jq -r '.notifications[] | select(.state == "failed").error'

    \b
    Exit codes: 0 listed, even if there is none · 5 no server
    """
    from dts_tools.cli.connection import open_tasks
    from stage5_ops.automation.notifications.terminal import NotificationClient

    with open_tasks(ctx, redis_url) as connection:
        listed = NotificationClient(connection.http).notifications()
        wanted = (notification for notification in listed if notification["error"] or not failed)
        found = list(islice(wanted, limit))
        now = connection.clock.time()
    if as_json:
        print_json({"notifications": found})
    elif found or not on_terminal():
        print_table(ROW, (_row(one, now) for one in found), optional=["created", "to", "tries"])
    elif failed:
        print_note("No notification has failed.")
    else:
        print_note("No notifications. `dts notify --help` shows how to get some.")


def _row(one: dict[str, Any], now: float) -> list[Any]:
    from dts_tools.cli.views.times import ago

    created = str(one["createdAt"])
    colour = {"sent": "green", "failed": "red"}.get(str(one["state"]), "")
    return [
        Cell(ago(created, now), plain=created),
        *(str(one[name] or "") for name in ("event", "about", "to")),
        Cell(str(one["state"]), colour),
        str(one["tries"]),
        str(one["error"] or ""),
    ]


COMMANDS = [notify]
