"""`dts backfill`: runs a job for a range of days."""

from typing import Any

import click

from dts_tools.cli.options import json_option, no_followers_option, tasks_option


@click.command(short_help="Run a job for a range of days (dts server).")
@click.argument("job_id", metavar="JOB")
@click.option("--days", metavar="A..B", required=True, help="The first and last day, month or hour, or a single one.")
@click.option("--again", is_flag=True, help="Also run the work that is done, or may be.")
@click.option(
    "--at-once",
    metavar="N",
    type=click.IntRange(1, 100),
    help="How many runs may be in progress. The default is 1, or 10 if the schedule has `overlap: allow`.",
)
@no_followers_option
@click.option("--yes", "-y", is_flag=True, help="Start without asking.")
@click.option("--dry-run", is_flag=True, help="Show the plan, and start nothing.")
@click.option("--wait", is_flag=True, help="Show the progress until the runs and their followers have ended.")
@json_option
@tasks_option
@click.pass_context
def backfill(ctx: click.Context, /, job_id: str, **options: Any) -> None:
    """Run a job for each day of a range that has failed or has never run. It shows the plan, and asks.

    The range has the days that the job works on, and not the times at which it runs. It may have up to 5,000 runs.

    \b
    Examples:
      dts backfill orders --days 2026-12-01..2026-12-31 --at-once 3 --no-followers
      dts backfill orders --days 2026-12-21..2026-12-27 --again
      dts backfill monthly --days 2026-10..2026-12 --yes --wait
      dts backfill clicks --days 2026-12-01T05:00Z --again

    The server starts the runs, the oldest first, and the job's regular runs go before them. With one run at a time, a
    failure leaves the later days undone. Fix its cause, and repeat the command.

    To stop a backfill, open the address that this command prints, or press Ctrl-C during --wait and agree.

    \b
    Exit codes: 0 it has started, or nothing is missing (with --wait: all runs succeeded) · 1 a run failed
      2 an invalid range, or you did not agree · 3 there is no such job · 4 some work is left undone · 5 no server
    """
    from dts_tools.cli.connection import open_tasks
    from dts_tools.cli.job_backfill import backfill_job

    if options["dry_run"] and (options["yes"] or options["wait"]):
        raise click.UsageError("--dry-run starts nothing, so it can't be combined with --yes or --wait.")
    with open_tasks(ctx, options["redis_url"]) as connection:
        ctx.exit(backfill_job(connection, job_id, options))
