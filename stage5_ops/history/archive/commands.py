"""`dts archive off`."""

from pathlib import Path

import click

from dts_tools.cli.errors import Refused
from dts_tools.cli.groups import Group
from dts_tools.cli.options import json_option, server_option
from dts_tools.output.console import print_json, print_note
from stage5_ops.base.confirmation import confirm
from stage5_ops.base.data_option import data_option

EFFECT = (
    "Tasks and output that have left Redis can then not be read, and the ids of these tasks can be used again. "
    "A waiting step that needs such output would start without it, so let workflows end first. "
    "The archive's database and files are not changed."
)


@click.group(cls=Group, short_help="Switch the archive of ended tasks off.")
def archive() -> None:
    """Manage the archive, which keeps ended tasks on disk. `dts docs archive` explains it.

    \b
    Examples:
      dts archive off

    \b
    Exit codes: see each command
    """


@archive.command(short_help="Let the system run without its archive.")
@data_option
@click.option("-y", "--yes", is_flag=True, help="Don't ask.")
@json_option
@server_option
@click.pass_context
def off(ctx: click.Context, /, data: Path | None, yes: bool, as_json: bool, redis_url: str | None) -> None:
    """Make the store forget its archive, so that task-managers can run without it, or with another.

    Stop the server, or all task-managers, first. Afterwards, ended tasks are deleted after DTS_RETENTION. Start the
    server with --no-archive, or task-managers without DTS_ARCHIVE_URL; otherwise they switch the archive on again.
    Jobs with `files` need the archive.

    \b
    Examples:
      dts archive off
      dts archive off --data /srv/dts --yes

    \b
    Exit codes: 0 it is off · 2 not confirmed · 4 a task-manager with the archive runs · 5 no server
    """
    from common.clock import SystemClock
    from dts_tools.cli.connection import Backend, record_audit
    from stage5_ops.base.target_option import open_target
    from stage5_ops.history.archive.store.backlog import read_backlog
    from stage5_ops.history.archive.store.binding import managers_with_archive, switch_off

    def refuse_if_in_use() -> None:
        if running := managers_with_archive(store.redis, store.keys):
            raise Refused(
                f"the archive is in use by {', '.join(running)}. Stop the server, or all task-managers, first. "
                "One that was killed counts for 15 s more"
            )

    with open_target(ctx, data, redis_url) as target:
        store = target.store
        refuse_if_in_use()
        backlog = read_backlog(store.redis, store.keys)
        if backlog and not yes:
            waiting = backlog.tasks + backlog.failed
            effect = f"{EFFECT} Ended tasks that are not archived yet: {waiting}." if waiting else EFFECT
            advice = f"To switch the archive off, add --yes. {effect}"
            confirm(f"{effect} Switch it off?", "nothing was changed.", advice)
            refuse_if_in_use()
        switch_off(store.redis, store.keys)
        if backlog:
            record_audit(Backend(store, store.redis, SystemClock()), "archive.off", [backlog.archive_id])
    if as_json:
        print_json({"switchedOff": bool(backlog), "target": target.name})
    elif backlog:
        how = "the server with --no-archive" if target.directory else "task-managers without DTS_ARCHIVE_URL"
        print_note(f"The archive of {target.name} is off. Start {how}, or it is switched on again.")
    else:
        print_note(f"{target.name} has no archive; nothing was changed.")


COMMANDS = [archive]
