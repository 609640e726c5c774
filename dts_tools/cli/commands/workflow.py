"""`dts workflow`: submits tasks that run in the order of their needs, and lists such workflows."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, BinaryIO

import click

from common.domain.formatting import plural
from common.domain.status import Answer, Status
from dts_tools.cli.errors import NotFound, Refused
from dts_tools.cli.groups import Group
from dts_tools.cli.options import json_option, tasks_option
from dts_tools.cli.status_filter import ShownStatus, has_status, status_option
from dts_tools.output.console import on_terminal, print_json, print_line, print_note, print_table, status_cell, waiting
from dts_tools.output.exit_codes import ExitCode

if TYPE_CHECKING:
    from common.domain.workflows.workflow import Workflow
    from dts_tools.cli.connection import TaskConnection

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
    from common.domain.errors import InvalidWorkflow
    from common.domain.ids import IdGenerator
    from common.domain.mistakes.checks import mistakes_of, refuse_certain
    from common.domain.workflows.files import parse_workflow
    from common.domain.workflows.workflow import check_id
    from common.domain.yaml_files import read_file
    from dts_tools.cli.connection import open_tasks
    from dts_tools.cli.resubmission import reporting_stored, submit_with_retries
    from dts_tools.cli.uploads import Uploads

    text, name = read_file(file)
    uploads = Uploads()
    wanted = parse_workflow(text, name, uploads.beside(name))
    given_id = check_id(workflow_id) if workflow_id else wanted.workflow_id
    if dry_run:
        refuse_certain(mistakes_of(wanted), InvalidWorkflow)
        _warn_of_mistakes(wanted)
        _preview(given_id, wanted, as_json=as_json)
        return
    with open_tasks(ctx, redis_url) as place:
        uploads.send(place)
        own_id = given_id or IdGenerator(place.clock).new()
        submitted = submit_with_retries(lambda: place.tasks.submit_workflow(own_id, wanted, BY), {"--id": own_id})
        _warn_of_mistakes(wanted)
        if submitted.answer is Answer.CONFLICT:
            raise Refused(
                f"{submitted.task_id} exists and says something else; nothing was submitted. Use another id: --id"
            )
        if submitted.answer is Answer.FULL:
            raise Refused(submitted.reason or "the task queue is full; nothing was submitted. Try again later")
        # If an id made here is taken, an earlier try of this command took it.
        answer = submitted.answer if given_id else Answer.OK
        if answer is Answer.SAME:
            print_note(f"{own_id} was submitted before; `dts retry --all {own_id}` submits it again under a new id.")
        with reporting_stored(f"Workflow {own_id}", f"dts get {own_id}"):
            if any(task.on_each for task in wanted.tasks.values()):
                print_agents(require_workflow(place, own_id)["each"])
            if wait:
                ctx.exit(watch_workflow(place, own_id, as_json=as_json))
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

    found: list[dict[str, Any]] = []
    cursor = ""
    with open_tasks(ctx, redis_url) as place:
        while len(found) < limit:
            page, cursor = place.tasks.workflows(MOST if statuses else min(MOST, limit - len(found)), cursor)
            found += [run for run in page if has_status(run, statuses)][: limit - len(found)]
            if not cursor:
                break
        now = place.clock.time()
    if as_json:
        print_json({"workflows": found})
    elif found or not on_terminal():
        rows = (workflow_row(one, now) for one in found)
        print_table(ROW, rows, elastic=["functions"], optional=["created", "took", "tasks", "ended"])
    elif statuses:
        print_note("No workflow has this status.")
    else:
        print_note("No workflows. `dts workflow --help` shows how to write one.")


def require_workflow(place: "TaskConnection", workflow_id: str) -> dict[str, Any]:
    """Return the workflow. Raises NotFound."""
    from dts_tools.cli.steps import no_workflow

    found = place.tasks.workflow(workflow_id)
    if found is None:
        raise no_workflow(workflow_id)
    return found


def read_to_show(
    place: "TaskConnection", workflow_id: str, step: str = "", page: int | None = None, *, as_json: bool
) -> dict[str, Any]:
    """Return the workflow with `steps` for people. Programs get `tasks`: all, those of a step, or those of a page."""
    from common.domain.workflows.steps import listed_tasks, steps_of
    from dts_tools.cli.steps import read_steps

    for_people = on_terminal() and not as_json
    if not step:
        return read_steps(place, workflow_id, values=True) if for_people else require_workflow(place, workflow_id)
    found = read_steps(place, workflow_id, step, page or 1, values=for_people)
    steps = found.pop("steps")
    if not (for_people or page):
        steps = steps_of(require_workflow(place, workflow_id)["tasks"])
    chosen = next(known for known in steps if known["name"] == step)
    if page and page > (last := chosen.get("pages", 1)):
        raise NotFound(f"{step} has no page {page}; its last page is {last}")
    return found | ({"steps": [chosen]} if for_people else {"tasks": listed_tasks([chosen])})


def print_workflow(place: "TaskConnection", found: dict[str, Any], step: str = "", *, as_json: bool) -> None:
    """Print what `read_to_show` has returned. Internal."""
    from dts_tools.cli.views.workflow import show_workflow

    if as_json:
        print_json(found)
    else:
        show_workflow(found, place.clock.time(), step)


def _warn_of_mistakes(wanted: "Workflow") -> None:
    from common.domain.mistakes.checks import warnings_about

    for warning in warnings_about(wanted):
        print_note(f"warning: {warning}")


def _preview(workflow_id: str | None, wanted: "Workflow", *, as_json: bool) -> None:
    """Print the workflow as it would be stored, without the values of its notifications' headers."""
    from common.domain.notify_headers import hide_headers
    from common.domain.yaml_files import yaml_text

    fields = {**({"workflowId": workflow_id} if workflow_id else {}), **hide_headers(wanted.document())}
    if as_json:
        print_json(fields)
    else:
        click.echo(yaml_text([fields]), nl=False)
    print_note("The workflow is valid; nothing was submitted.")


def print_agents(each: dict[str, dict[str, Any]]) -> None:
    """Print which agents got a task of their own, and which did not."""
    for name, one in each.items():
        if step := one.get("reached"):
            print_note(f"{name} runs only on agents that {step} reaches")
            continue
        print_note(f"{name} runs on {plural(len(one['agents']), 'agent')}: {', '.join(one['agents'])}")
        others = {agent: why for agent, why in one["leftOut"].items() if not why.startswith("has no label")}
        if count := len(one["leftOut"]) - len(others):
            print_note(f"{name} does not run on {count} {'agent' if count == 1 else 'agents'} without its labels")
        for agent, why in others.items():
            print_note(f"{name} does not run on {agent}: {why}")


@contextmanager
def noting_workflow_continues(workflow_id: str) -> Iterator[None]:
    """If the user stops waiting, print that the workflow continues."""
    try:
        yield
    except KeyboardInterrupt:
        print_note(f"The workflow continues: `dts get {workflow_id}` shows it, `dts cancel {workflow_id}` stops it.")
        raise


def watch_workflow(place: "TaskConnection", workflow_id: str, *, as_json: bool, step: str = "") -> int:
    """Wait until the workflow or one of its steps has ended, and show it. Returns the exit code."""
    from dts_client.workflows import last_to_end
    from dts_tools.cli.approval_notes import ApprovalNotes
    from dts_tools.cli.steps import read_steps, rest_if_large
    from dts_tools.cli.views.workflow import progress_of
    from dts_tools.cli.watcher import TaskWatcher

    print_note(f"workflow {workflow_id}")
    watcher, approvals = TaskWatcher(place.tasks, place.clock, workflow_id), ApprovalNotes(place)
    with noting_workflow_continues(workflow_id), waiting() as update:
        while True:
            found = watcher.request(lambda: read_steps(place, workflow_id))
            status = next((known for known in found["steps"] if known["name"] == step), found)["status"]
            if Status(status).final:
                break
            approvals.of_workflow(found)
            update(status_cell(found["status"]), progress_of(found))
            rest_if_large(place, found)
            watcher.await_end(last_to_end(found["steps"]), brief=True)
    print_workflow(
        place, watcher.request(lambda: read_to_show(place, workflow_id, step, as_json=as_json)), step, as_json=as_json
    )
    return ExitCode.OK if status == Status.SUCCESS else ExitCode.FAILED
