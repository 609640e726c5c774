"""`dts job days`."""

from datetime import datetime

import click

from dts_tools.cli.options import api_option, json_option
from dts_tools.output.console import print_json, print_note
from stage5_ops.automation.jobs.cli.completion import job_ids


@click.command(short_help="Show which days of each job are done.")
@click.argument("job_id", metavar="[JOB]", required=False, shell_complete=job_ids)
@click.option(
    "--until", type=click.DateTime(["%Y-%m-%d"]), metavar="DATE", help="The last day to show; by default today."
)
@json_option
@api_option
@click.pass_context
def days(ctx: click.Context, job_id: str | None, until: datetime | None, as_json: bool) -> None:
    """Show for each of 14 days whether a job has done that day's work.

    If a nightly export fails on Monday and succeeds on Tuesday, Monday's file is still missing. This command shows such
    gaps, for all jobs whose days dts tracks. With JOB, it shows that job and its followers, which are the jobs that run
    after it. Jobs that need your attention come first.

    \b
    Examples:
      dts job days
      dts job days payout --until 2027-02-28

    A run is shown under the day whose work it does. For example, if the job has `day: yesterday`, the run on the 7th is
    shown under the 6th.

    In a pipe the columns are the job and the state of each day, oldest first: done, done-twice, running, open, closed,
    unknown, not-due or no-record.

    \b
    Exit codes: 0 shown, even if days are open · 2 wrong usage · 3 no such job · 4 not allowed · 5 no server
    """
    from dts_client.http import Refused
    from dts_tools.cli.run_names import is_id, read_schedule
    from stage5_ops.automation.jobs.cli.connection import open_jobs
    from stage5_ops.automation.open_work.days.terminal import print_days, read_table

    with open_jobs(ctx) as api:
        if job_id is not None and not is_id(job_id):
            api.require(job_id)
        try:
            table = read_table(api.http, job_id or "", until.date().isoformat() if until else "")
        except Refused as refused:
            if refused.code != "NOT_FOUND":
                raise
            raise click.UsageError("this API has no table of days: that needs `dts server` or stage 5.") from None
        if job_id and not table["jobs"] and not read_schedule(api.connection, job_id):
            api.require(job_id)
    if as_json:
        print_json(table)
    elif table["jobs"]:
        print_days(table, of_one_job=bool(job_id))
    elif job_id:
        print_note(f"The days of {job_id} don't count. `dts docs days` says which jobs owe each day.")
    else:
        print_note("No scheduled job owes each of its days. `dts docs days` says which jobs do.")
