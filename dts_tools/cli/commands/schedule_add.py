"""`dts schedule add`: creates a schedule in one line."""

from collections.abc import Sequence
from typing import Any

import click

from dts_tools.cli.commands.schedule_storing import (
    calendar_options,
    changed_fields,
    check_mistakes,
    label_option,
    print_difference,
    put,
    show,
    warn_of_machines,
)
from dts_tools.cli.errors import Refused
from dts_tools.cli.notify_options import notify_from, notify_options
from dts_tools.cli.options import SECONDS, PairType, include_option, tasks_option
from dts_tools.output.console import print_note


@click.command(short_help="Create a schedule in one line.")
@click.argument("schedule_id", metavar="ID")
@click.argument("command", required=False)
@click.option("-t", "--type", metavar="TYPE", help="CALL if COMMAND is a Python MODULE:FUNCTION.  [default: SHELL]")
@click.option("--job", metavar="JOB", help="Run this job instead of a command (dts server).")
@click.option("-p", "--param", "params", type=PairType(), multiple=True, help="A parameter of the job (repeatable).")
@click.option("--cron", metavar="EXPRESSION", multiple=True, help="When it runs, like '30 2 * * *' (repeatable).")
@click.option("--every", metavar="SPAN", help="A fixed interval instead of --cron, like 90s, 15m, 1h30m, 1d.")
@click.option("--timezone", metavar="ZONE", help="The time zone, as an IANA name like Europe/Berlin.  [default: UTC]")
@calendar_options
@click.option("--timeout", type=SECONDS, help="Stop a run that takes longer than this.")
@click.option("--retries", type=int, metavar="N", help="Run it again up to N times if it fails.")
@click.option("--max-lost", type=int, metavar="N", help="Fail a run when its agent was lost or stopped N times.")
@click.option("--cwd", metavar="DIR", help="Run it in this directory on the agent's machine, not in a new one.")
@click.option("-e", "--env", type=PairType(), multiple=True, help="Set an environment variable (repeatable).")
@click.option("--late-after", type=SECONDS, help="Report a run as late if it has not ended this long after it was due.")
@click.option("--submits", is_flag=True, help="Let it submit tasks; see `dts docs subtasks` (dts server).")
@include_option
@label_option
@notify_options
@click.option("--replace", is_flag=True, help="Replace all fields of an existing schedule, and show what differs.")
@tasks_option
@click.pass_context
def add(ctx: click.Context, /, schedule_id: str, replace: bool, redis_url: str | None, **given: Any) -> None:
    """Create a schedule named ID, which runs the shell command COMMAND or a job at regular times.

    Use this where you would otherwise add a line to a crontab. Give the times with --cron or --every.

    \b
    Examples:
      dts schedule add nightly --cron '30 2 * * *' --timezone Europe/Berlin '/usr/local/bin/backup'
      dts schedule add poll --every 15m --timeout 60 --retries 2 'curl -fsS http://127.0.0.1:9000/health'
      dts schedule add vacuum --cron @weekly --label dts.agent=db1 'vacuumdb --all'
      dts schedule add pay --cron '0 9 * * *' --calendar office --workday -1 --include payroll ./payroll
      dts schedule add bills --cron @daily --type CALL shop.tasks:nightly
      dts schedule add sales --cron '0 6 * * *' --job report -p day=yesterday

    Times are in UTC unless you give --timezone. If a schedule with this ID exists and has other settings, the command
    refuses to change it unless you add --replace.

    For more settings, such as workflows, days without runs, or what happens after an outage, write the schedule in a
    file and use `dts schedule apply`.

    \b
    Exit codes: 0 created, or already there with the same fields · 2 a field is invalid
      4 refused: the id exists with other fields · 5 no server
    """
    from common.features.schedules.assumptions import schedule_assumptions
    from common.features.schedules.schedule import Schedule, check_id
    from dts_tools.cli.connection import open_connection
    from dts_tools.cli.uploads import Uploads

    check_id(schedule_id)
    uploads = Uploads()
    schedule = Schedule.of(uploads.with_ids(_fields(**given)))
    with open_connection(ctx, redis_url) as connection:
        if schedule.job and schedule.params:
            schedule = schedule.model_copy(update={"params": _typed(connection.tasks, schedule.job, given["params"])})
        before = connection.tasks.schedule(schedule_id)
        if before is not None and not replace and (fields := changed_fields(schedule, before)):
            raise Refused(
                f"the schedule {schedule_id!r} exists with other fields ({', '.join(fields)}); nothing was changed. "
                f"`dts schedule get {schedule_id}` shows it; --replace changes it"
            )
        check_mistakes({schedule_id: schedule}, [before] if before else [])
        warn_of_machines(connection.tasks, schedule)
        uploads.send(connection)
        done = put(connection.tasks, schedule_id, schedule)
    if before:
        print_difference(schedule, before)
    show([done], as_json=False)
    if schedule_assumptions(schedule).missing:
        print_note("To set `timezone`, repeat this with --replace --timezone ZONE.")


def _fields(
    *, command: str | None, cron: Sequence[str], env: Sequence[tuple[str, str]], **given: Any
) -> dict[str, Any]:
    """Return the fields of the schedule, as in a file."""
    task: dict[str, Any] = {"content": command, "env": dict(env), "labels": dict(given.pop("labels"))}
    task |= {name: given.pop(name) for name in ("type", "timeout", "retries", "cwd")} | {
        "maxLost": given.pop("max_lost"),
        "submits": given.pop("submits") or None,
        "files": list(given.pop("include")) or None,
    }
    task = {name: value for name, value in task.items() if value not in (None, {})}
    if given["job"] and task:
        raise click.UsageError("with --job, the job says what runs and how: leave out COMMAND and the task's options")
    if not given["job"] and command is None:
        raise click.UsageError("specify what it runs: a COMMAND, or --job JOB")
    params = given.pop("params")
    notify = notify_from(given.pop("notify"), given.pop("notify_on"), given.pop("notify_header"))
    given["onDayOff"] = given.pop("on_day_off")
    given["lateAfter"] = given.pop("late_after")
    fields = {"cron": list(cron), **given, "params": dict(params), "notify": notify, "task": task}
    return {name: value for name, value in fields.items() if value or value == 0}


def _typed(service: object, job_id: str, pairs: Sequence[tuple[str, str]]) -> dict[str, Any]:
    """Convert values to the types of the job's parameters. Invalid text stays, so that the server refuses it."""
    import shlex

    from common.features.stage5.jobs.parameter_values import list_warnings, texts_by_name, typed_value
    from common.service import stage5

    declared = (stage5.operations(service).job(job_id) or {}).get("params") or {}
    try:
        texts = texts_by_name(declared, pairs)
    except ValueError as error:
        raise click.UsageError(str(error)) from None
    for warning in list_warnings(declared, texts, shlex.quote):
        print_note(f"warning: {warning}")
    return {name: typed_value(declared.get(name, {}), text) for name, text in texts.items()}
