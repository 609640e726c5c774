"""`dts job list`, `get`, `files`, `history`, `remove`."""

import json
from collections.abc import Mapping
from itertools import islice
from typing import TYPE_CHECKING, Any, cast

import click

from dts_tools.cli.errors import NotFound, Refused
from dts_tools.cli.groups import Group
from dts_tools.cli.options import api_option, json_option, param_filter_option
from dts_tools.cli.status_filter import ShownStatus, has_status, status_option
from dts_tools.output.console import (
    Cell,
    many_lines,
    on_terminal,
    print_details,
    print_json,
    print_line,
    print_note,
    print_table,
)
from stage5_ops.automation.jobs.cli.close import close
from stage5_ops.automation.jobs.cli.completion import job_ids
from stage5_ops.automation.jobs.cli.days import days
from stage5_ops.automation.jobs.cli.pause import pause, resume

if TYPE_CHECKING:
    from stage5_ops.automation.jobs.documents import JobDocument

job_argument = click.argument("job_id", metavar="JOB", shell_complete=job_ids)


@click.group(cls=Group, short_help="List and show jobs and their runs.")
def job() -> None:
    """A job is a task or workflow with a name, parameters and revisions. `dts apply` creates and changes jobs, and
    `dts run` starts one. `dts docs jobs` is the manual.

    \b
    Examples:
      dts job list
      dts job get report
      dts job history report --status failed

    \b
    report.yaml, for `dts apply report.yaml`:
      jobId: report
      params:
        day: {type: date, default: yesterday}
      task:
        content: ./report --day "$PARAM_DAY"
    """


job.add_command(close)
job.add_command(days)
job.add_command(pause)
job.add_command(resume)


@job.command("list", short_help="List the jobs that you may use.")
@click.argument("search", default="")
@click.option(
    "--containing",
    metavar="TEXT",
    help="Only jobs with this text anywhere in their definition. The role runner can't use it.",
)
@json_option
@api_option
@click.pass_context
def list_jobs(ctx: click.Context, search: str, containing: str | None, as_json: bool) -> None:
    """List the jobs, with the status of their last run and the time of their next one.

    Use this to find the name of a job for `dts run`. With SEARCH, you get only the jobs that have this text in their
    id, title or description.

    \b
    Examples:
      dts job list backup
      dts job list --containing pg-main
      dts job list | awk -F'\\t' '$2 == "FAILED" {print $1}'

    --containing searches the whole definition of each job, and ignores case. It does not search the contents of a job's
    `files`, or schedules that have no job.

    In a pipe the columns are: id, status of the last run, its time, next time, revision, source, description. If the
    job has a title, the description begins with it.

    \b
    Exit codes: 0 listed, even if there is none · 4 not allowed · 5 no server
    """
    from dts_tools.cli.problem_notes import note_stuck, with_stuck
    from stage5_ops.automation.jobs.cli.connection import open_jobs
    from stage5_ops.automation.jobs.cli.views import JOB_COLUMNS, job_row
    from stage5_ops.automation.jobs.documents import BriefJobDocument
    from stage5_ops.automation.pause_records.terminal import with_pauses

    if containing is not None and not containing.strip():
        # With an unset variable, a script would go on with all jobs.
        raise click.UsageError("--containing is empty. Give a text, or leave it out to list all jobs.")
    with open_jobs(ctx) as api:
        found = with_stuck(api.connection, "jobs", list(api.jobs(search, containing=containing or "")))
        now = api.connection.clock.time()
        found = with_pauses(api.http, found)
    if as_json:
        print_json({"jobs": found})
    elif found or not on_terminal():
        optional = ["when", "next", "description", "revision", "source"]
        rows = (job_row(cast(BriefJobDocument, job), now) for job in found)
        print_table(JOB_COLUMNS, rows, elastic=["description"], optional=optional)
        note_stuck(found)
    elif containing:
        print_note("No job matches.")
    elif search:
        print_note(f"No job matches {search!r}. --containing searches commands and all other fields.")
    else:
        print_note("No jobs. `dts job --help` shows how to write one.")


@job.command("get", short_help="Show a job and its parameters.")
@job_argument
@click.option("-r", "--revision", type=click.IntRange(1), metavar="N", help="Show this revision instead of the latest.")
@click.option("--yaml", "as_yaml", is_flag=True, help="Print it as a file for `dts apply`.")
@json_option
@api_option
@click.pass_context
def show(ctx: click.Context, job_id: str, revision: int | None, as_yaml: bool, as_json: bool) -> None:
    """Show a job: its parameters and, except to runners, what it runs.

    In a pipe, each line has a name and a value. Lines of parameters have: param, name, default, takes, description.

    \b
    Examples:
      dts job get report
      dts job get report --revision 2 --yaml > report.yaml
      diff <(dts job get report -r 2 --yaml) <(dts job get report --yaml)

    \b
    Exit codes: 0 shown · 3 there is no such job or revision · 4 not allowed · 5 no server
    """
    from common.text.yaml_files import yaml_text
    from dts_tools.cli.problem_notes import with_stuck
    from stage5_ops.automation.jobs.cli.connection import open_jobs
    from stage5_ops.automation.open_work.terminal import rule_details
    from stage5_ops.automation.pause_records.terminal import with_pauses

    if as_yaml and as_json:
        raise click.UsageError("--yaml and --json can't be combined.")
    with open_jobs(ctx) as api:
        found, now = api.require(job_id, revision), api.connection.clock.time()
        if not (as_json or as_yaml) and (stuck := with_stuck(api.connection, "jobs", [found])[0].get("stuck")):
            found["stuck"] = stuck
        if not (as_json or as_yaml):
            found = cast("JobDocument", with_pauses(api.http, [found])[0])
        commit = "" if as_json or as_yaml else api.commit_of(found)
        followers = [] if as_json or as_yaml else api.followers(job_id)
        rule = [] if as_json or as_yaml or revision else rule_details(api.http, job_id)
    if as_json:
        print_json(found)
    elif not as_yaml:
        _print_job(found, now, commit, followers, rule)
    elif _fields(found, "task", "workflow"):
        definition = _fields(found, "jobId", "title", "description", "params") | _definition(found)
        if isinstance(schedule := definition.get("schedule"), dict):
            # UTC is not stored. Without it, applying this file in another zone would warn.
            schedule.setdefault("timezone", "UTC")
        text = yaml_text([definition])
        click.echo(many_lines(text) if on_terminal() else text, nl=False)
    else:
        raise Refused(f"your token may run {job_id}, but not read what it runs. Leave out --yaml")


@job.command(short_help="List the files that a job brings, or print one.")
@job_argument
@click.argument("path", required=False)
@click.option("-r", "--revision", type=click.IntRange(1), metavar="N", help="Use this revision instead of the latest.")
@click.option("--step", metavar="NAME", help="Use the own files of this step of the job's workflow.")
@json_option
@api_option
@click.pass_context
def files(ctx: click.Context, /, job_id: str, path: str | None, as_json: bool, **given: Any) -> None:
    """List the `files` of a job as the server stores them, or print the file PATH. Not for runners.

    In a pipe the columns are: path, bytes, executable. With --json, PATH only selects its entry.

    \b
    Examples:
      dts job files report
      dts job files report report.py --revision 2 | diff - report.py

    \b
    Exit codes: 0 shown · 3 there is no such job, revision or file · 4 not allowed · 5 no server
    """
    from dts_client.bundles import Bundles
    from stage5_ops.automation.jobs.cli.connection import open_jobs

    with open_jobs(ctx) as api:
        bundle_id, bundles = _bundle_id(api.require(job_id, given["revision"]), given["step"] or ""), Bundles(api.http)
        if not (bundle := bundles.get(bundle_id)):
            raise NotFound(f"the server has lost the bundle {bundle_id}. Apply the job's files again")
        if not (listed := [file for file in bundle["files"] if path in (None, file["path"])]):
            raise NotFound(f"{job_id} has no file {path!r}. Leave out the path to list its files")
        if as_json:
            print_json(bundle | {"files": listed})
        elif path:
            data = bundles.read(bundle_id, path)
            click.echo(many_lines(data.decode(errors="replace")) if on_terminal() else data, nl=False)
        else:
            rows = ((file["path"], str(file["size"]), "yes" if file["executable"] else "no") for file in listed)
            print_table(("path", "bytes", "executable"), rows)


@job.command(short_help="List the runs or the revisions of a job.")
@job_argument
@status_option
@param_filter_option
@click.option("--revisions", is_flag=True, help="List who changed the job and when; not for runners.")
@click.option("-l", "--limit", type=click.IntRange(1, 10_000), default=50, show_default=True, help="At most so many.")
@json_option
@api_option
@click.pass_context
def history(
    ctx: click.Context,
    job_id: str,
    *,
    statuses: tuple[ShownStatus, ...],
    params: tuple[tuple[str, str], ...],
    revisions: bool,
    limit: int,
    as_json: bool,
) -> None:
    """List the runs of a job, newest first, also after the job was removed.

    In a pipe the columns are: id, status, created, run time in seconds, started by, revision, parameters as JSON.
    With --revisions they are: revision, time, changed by, git commit.

    \b
    Examples:
      dts job history report
      dts job history report -p day=2027-03-01
      dts logs "$(dts job history report --limit 1 | cut -f1)"
      dts job history report --revisions

    \b
    Exit codes: 0 listed, even if there is none · 3 there is no such job · 4 not allowed · 5 no server
    """
    from dts_tools.output import console
    from stage5_ops.automation.jobs.cli import views
    from stage5_ops.automation.jobs.cli.connection import open_jobs

    if revisions and statuses:
        raise click.UsageError("--status and --revisions can't be combined: only runs have a status.")
    if revisions and params:
        raise click.UsageError("--param and --revisions can't be combined: only runs have values of parameters.")
    with open_jobs(ctx) as api, api.suggesting(job_id):
        now = api.connection.clock.time()
        runs = (run for run in api.runs(job_id, dict(params)) if has_status(run.document(), statuses))
        found: list[Any] = list(islice(api.job_revisions(job_id) if revisions else runs, limit + 1))
    shown = found[:limit]
    if as_json:
        console.print_json({"revisions": shown} if revisions else {"runs": list(map(views.run_document, shown))})
    elif revisions:
        console.print_table(views.REVISION_COLUMNS, (views.revision_row(revision, now) for revision in shown))
    elif shown or not console.on_terminal():
        views.print_runs(shown, now)
    elif params:
        console.print_note("No run matches.")
    else:
        console.print_note("No run has this status." if statuses else f"No runs. `dts run {job_id}` starts one.")
    if len(found) > limit and console.on_terminal():
        console.print_note("There are more; raise --limit.")


@job.command(short_help="Remove a job.")
@job_argument
@click.option("--dry-run", is_flag=True, help="Only show what the removal would do, or why it would be refused.")
@json_option
@api_option
@click.pass_context
def remove(ctx: click.Context, job_id: str, dry_run: bool, as_json: bool) -> None:
    """Remove a job with its schedule. Running runs continue, and those that have not started are cancelled.

    \b
    Examples:
      dts job remove report --dry-run
      dts job remove report

    \b
    Exit codes: 0 removed · 3 there is no such job · 4 not allowed, or refused · 5 no server
    """
    from stage5_ops.automation.jobs.cli.connection import open_jobs
    from stage5_ops.automation.jobs.unfinished import job_stop_warnings, lost_work_warnings
    from stage5_ops.automation.open_work.terminal import read_open_work

    with open_jobs(ctx) as api:
        found = api.require(job_id)
        schedule = api.connection.tasks.schedule(job_id) if found.get("schedule") else None
        open_work = read_open_work(api.http, job_id)
        removal = api.remove(job_id, found["revision"], dry_run=dry_run)
    if as_json:
        print_json(removal)
    else:
        print_line(f"{job_id} can be removed." if dry_run else f"{job_id} is removed.")
    for warning in job_stop_warnings(job_id, removal, schedule) + lost_work_warnings(open_work):
        print_note(f"warning: {warning}")
    if found.get("source"):
        print_note(f"It came from {found['source']}. If it is still in that file, `dts apply` creates it again.")


def _bundle_id(found: JobDocument, step: str) -> str:
    from dts_client.bundle_changes import bundles_by_step

    if not _fields(found, "task", "workflow"):
        raise Refused(f"your token may run {found['jobId']}, but not read its files")
    bundles = bundles_by_step(found)
    if others := [name for name in bundles if name and name != step]:
        print_note(f"Steps with files of their own, for --step: {', '.join(others)}")
    if step not in bundles:
        raise NotFound(f"{found['jobId']} has no {f'step {step!r} with ' if step else ''}files of its own")
    return bundles[step]


def _fields(found: Mapping[str, object], *names: str) -> dict[str, object]:
    from stage5_ops.automation.jobs.documents import is_written

    return {name: found[name] for name in names if is_written(name, found.get(name))}


def _definition(found: JobDocument) -> dict[str, object]:
    """Return all that a job's file has besides id, title, description and parameters, including any new field."""
    from common.features.workflows.defaults import as_written
    from stage5_ops.automation.jobs.model import RESPONSE_FIELDS

    others = {"jobId", "title", "description", "params", "stuck", "pauses", *RESPONSE_FIELDS}
    return as_written(_fields(found, *(name for name in found if name not in others)))


def _print_job(
    found: JobDocument, now: float, commit: str, followers: list[dict[str, str]], rule: list[tuple[str, Cell]]
) -> None:
    from common.text.yaml_files import yaml_text
    from stage5_ops.automation.jobs.cli.values import parameters_of
    from stage5_ops.automation.jobs.cli.views import job_details, parameter_row, parameter_text

    parameters, definition = parameters_of(found), _definition(found)
    if rule:
        definition.pop("repair", None)
    links = [("follower", "{jobId} (after: {after}, when: {when})".format_map(link)) for link in followers]
    print_details([*job_details(found, now, commit), *rule, *links])
    if not on_terminal():
        print_table((), (parameter_row(name, parameter) for name, parameter in parameters.items()))
        print_details((name, json.dumps(value, ensure_ascii=False)) for name, value in definition.items())
        return
    if parameters:
        print_line("")
        print_details((f"-p {name}", parameter_text(parameter)) for name, parameter in parameters.items())
    if definition:
        click.echo("\n" + many_lines(yaml_text([definition])), nl=False)
