"""`dts workflow`: submits tasks that run in the order of their needs, and lists such workflows."""

from typing import TYPE_CHECKING, BinaryIO, cast

import click

from common.domain.status import Answer
from dts_tools.cli.errors import Refused
from dts_tools.cli.groups import Group
from dts_tools.cli.options import json_option, tasks_option
from dts_tools.cli.status_filter import ShownStatus, has_status, status_option
from dts_tools.output.console import on_terminal, print_json, print_line, print_note, print_table

if TYPE_CHECKING:
    from common.features.workflows.answers import WorkflowDocument
    from common.features.workflows.workflow import Workflow

BY = "cli"
MOST = 200
"""Workflows on one page of a list."""


@click.group(cls=Group, short_help="Run tasks in the order of their needs.")
def workflow() -> None:
    """Run tasks in the order of their needs: each starts when the tasks that it needs have ended.

    `dts get`, `logs`, `wait`, `cancel` and `retry` take a workflow like any other run.

    \b
    Examples:
      dts workflow submit nightly.yaml --wait
      dts get nightly
      dts retry nightly          run again what failed

    \b
    nightly.yaml:
      workflowId: nightly
      files: ["*.sh"]    # sent with it (dts server)
      tasks:
        extract: {content: ./extract.sh}
        load:    {content: ./load.sh < $TASK_NEEDS/extract/output, needs: [extract]}
        alarm:   {content: ./alarm.sh, needs: [load], when: failure}
    """


@workflow.command(short_help="Submit a workflow from a file.")
@click.argument("file", type=click.File("rb"))
@click.option("--id", "workflow_id", metavar="ID", help="Use this id instead of the one in the file.")
@click.option("-w", "--wait", is_flag=True, help="Wait until all its tasks have ended, then show them.")
@click.option("--dry-run", is_flag=True, help="Check the file and print the workflow as dts reads it; needs no server.")
@json_option
@tasks_option
@click.pass_context
def submit(
    ctx: click.Context,
    file: BinaryIO,
    workflow_id: str | None,
    wait: bool,
    dry_run: bool,
    as_json: bool,
    redis_url: str | None,
) -> None:
    """Submit the workflow in FILE, in JSON or YAML, and print its id. `-` is standard input.

    All its tasks are stored, or none. Submitting the same file again starts nothing new if it has a workflowId.

    \b
    Examples:
      dts workflow submit nightly.yaml --dry-run
      dts workflow submit nightly.yaml
      dts workflow submit nightly.yaml --id "nightly-$(date +%F)" --wait

    \b
    Exit codes: 0 submitted (with --wait: it succeeded) · 1 it failed or was cancelled · 2 the workflow is invalid
      4 refused: the id is taken, or the queue is full · 5 no server
    """
    from common.domain.ids import IdGenerator
    from common.features.workflows.files import parse_workflow
    from common.features.workflows.workflow import check_id
    from common.text.yaml_files import read_file
    from dts_tools.cli.connection import open_tasks
    from dts_tools.cli.resubmission import reporting_stored, submit_with_retries
    from dts_tools.cli.uploads import Uploads
    from dts_tools.cli.workflows import print_agents, require_workflow, watch_workflow
    from dts_tools.cli.written_numbers import with_number_check

    text, name = read_file(file)
    uploads = Uploads()
    wanted = parse_workflow(text, name, with_number_check(uploads.beside(name)))
    given_id = check_id(workflow_id) if workflow_id else wanted.workflow_id
    if dry_run:
        _check_mistakes(wanted, dry_run=True)
        _preview(given_id, wanted, as_json=as_json)
        return
    with open_tasks(ctx, redis_url) as connection:
        uploads.send(connection)
        own_id = given_id or IdGenerator(connection.clock).new()
        submitted = submit_with_retries(lambda: connection.tasks.submit_workflow(own_id, wanted, BY), {"--id": own_id})
        _check_mistakes(wanted)
        if submitted.answer is Answer.CONFLICT:
            raise Refused(
                f"{submitted.task_id} exists with another definition; nothing was submitted. Use another id: --id"
            )
        if submitted.answer is Answer.FULL:
            raise Refused(submitted.reason or "the task queue is full; nothing was submitted. Try again later")
        # If an id made here is taken, an earlier try of this command took it.
        answer = submitted.answer if given_id else Answer.OK
        if answer is Answer.SAME:
            print_note(f"{own_id} was submitted before; `dts retry --all {own_id}` submits it again under a new id.")
        with reporting_stored(f"Workflow {own_id}", f"dts get {own_id}"):
            if any(task.on_each for task in wanted.tasks.values()):
                print_agents(require_workflow(connection, own_id)["each"])
            if wait:
                ctx.exit(watch_workflow(connection, own_id, as_json=as_json))
        if as_json:
            print_json({"workflowId": own_id, "answer": answer})
        else:
            print_line(own_id)


@workflow.command("list", short_help="List workflows, newest first.")
@status_option
@click.option("-l", "--limit", type=click.IntRange(1, 10_000), default=50, show_default=True, help="At most so many.")
@json_option
@tasks_option
@click.pass_context
def list_workflows(
    ctx: click.Context, statuses: tuple[ShownStatus, ...], limit: int, as_json: bool, redis_url: str | None
) -> None:
    """List workflows, newest first. In a pipe the columns are: id, status, tasks ended, tasks, created, run time in s.

    \b
    Example:
      dts workflow list --status failed

    \b
    Exit codes: 0 listed, even if there is none · 5 no server
    """
    from dts_tools.cli.connection import open_tasks
    from dts_tools.cli.views.workflow import ROW, workflow_row

    found: list[WorkflowDocument] = []
    cursor = ""
    with open_tasks(ctx, redis_url) as connection:
        while len(found) < limit:
            page, cursor = connection.tasks.workflows(MOST if statuses else min(MOST, limit - len(found)), cursor)
            runs = cast("list[WorkflowDocument]", page)
            found += [run for run in runs if has_status(run, statuses)][: limit - len(found)]
            if not cursor:
                break
        now = connection.clock.time()
    if as_json:
        print_json({"workflows": found})
    elif found or not on_terminal():
        rows = (workflow_row(one, now) for one in found)
        print_table(ROW, rows, elastic=["functions"], optional=["created", "took", "tasks", "ended"])
    elif statuses:
        print_note("No workflow has this status.")
    else:
        print_note("No workflows. `dts workflow --help` shows how to write one.")


def _check_mistakes(wanted: Workflow, *, dry_run: bool = False) -> None:
    """Print the warnings. A dry run asks no server, so it also refuses what the server would."""
    from common.domain.errors import InvalidWorkflow
    from common.features.admission.checks import as_warnings
    from common.features.admission.refusal import refuse
    from common.features.admission.variables import INHERITED_BY_CHILD
    from common.features.workflows.mistakes import mistakes_of_workflow
    from dts_client.environment import in_task

    findings = list(mistakes_of_workflow(wanted, INHERITED_BY_CHILD if in_task() else ()))
    if dry_run:
        refuse(findings, InvalidWorkflow)
    for warning in as_warnings(findings):
        print_note(f"warning: {warning}")


def _preview(workflow_id: str | None, wanted: Workflow, *, as_json: bool) -> None:
    """Print the workflow as it would be stored, without the values of its notifications' headers."""
    from common.features.notifications.headers import hide_headers
    from common.text.yaml_files import yaml_text

    fields = {**({"workflowId": workflow_id} if workflow_id else {}), **hide_headers(wanted.document())}
    if as_json:
        print_json(fields)
    else:
        click.echo(yaml_text([fields]), nl=False)
    print_note("The workflow is valid; nothing was submitted.")
