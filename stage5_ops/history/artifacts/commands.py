"""`dts artifacts`."""

from pathlib import Path

import click

from dts_tools.cli.options import RUN, json_option, tasks_option


@click.command(short_help="List or download the files that a run has left.")
@click.argument("task_id", metavar="RUN", type=RUN)
@click.argument("paths", metavar="[PATH]...", nargs=-1)
@click.option(
    "-o",
    "--output",
    "directory",
    metavar="DIR",
    type=click.Path(file_okay=False, path_type=Path),
    help="Download the files to this directory.",
)
@click.option("--attempt", type=click.IntRange(1, 1_000_000), metavar="N", help="Those of an earlier attempt.")
@click.option("--overwrite", is_flag=True, help="Replace files in DIR that have other content.")
@json_option
@tasks_option
@click.pass_context
def artifacts(ctx: click.Context, /, as_json: bool, redis_url: str | None, **given: object) -> None:
    """List or download the files that a run has left in $TASK_ARTIFACTS.

    With -o it waits until the agent has uploaded them, and checks each checksum. It writes nothing if DIR has a file
    of the same name with other content. PATH chooses files or folders, by name or by a pattern in which * also matches
    slashes. Files that were not kept are listed with the reason. In a run with steps, each task is a folder.

    \b
    Examples:
      dts artifacts report-3f2a
      dts artifacts report-3f2a -o reports
      dts artifacts nightly-91c0 '*.csv' -o reports
      dts artifacts report-3f2a sales.csv -o . --attempt 1

    \b
    Exit codes: 0 done · 1 files did not reach dts · 2 DIR can't be written, or has such a file
      3 no such run, attempt or file · 4 not allowed, or the server has no archive · 5 no server
    """
    from dts_tools.cli.connection import open_tasks
    from stage5_ops.history.artifacts.terminal import Wanted, show_or_download

    with open_tasks(ctx, redis_url) as connection:
        ctx.exit(show_or_download(connection, Wanted(**given), as_json=as_json))  # type: ignore[arg-type]


COMMANDS = [artifacts]
