"""`dts get`, `list`, `cancel`: show tasks or cancel them."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any

import click

from common.domain.errors import DtsError, Unavailable
from common.domain.status import Status
from dts_tools.cli.commands.audit import MOMENT
from dts_tools.cli.errors import NotFound
from dts_tools.cli.options import RUN, STATUS, PairType, json_option, tasks_option
from dts_tools.cli.run_names import WorkflowRun, takes_runs
from dts_tools.cli.task_actions import BY, answer_each
from dts_tools.output.console import on_terminal, print_details, print_json, print_line, print_note, print_table
from dts_tools.output.exit_codes import ExitCode

if TYPE_CHECKING:
    from common.domain.query import Query
    from common.domain.status import Answer
    from dts_tools.cli.api_task import AnyTask
    from dts_tools.cli.connection import TaskConnection

_CANCELLED = {
    "OK": (ExitCode.OK, "cancelled"),
    "REQUESTED": (ExitCode.OK, "requested: its agent is stopping it"),
    "SAME": (ExitCode.OK, "requested before"),
    "TERMINAL": (ExitCode.REFUSED, "refused: it has ended already"),
    "NOT_FOUND": (ExitCode.NOT_FOUND, "not found"),
}


@click.command(short_help="Show a task's status, result and history.")
@click.argument("task_id", metavar="ID", type=RUN)
@click.option("--history", is_flag=True, help="Also show every change of its status.")
@click.option("--explain", is_flag=True, help="Show why it runs on this agent, or why it waits.")
@click.option("--tree", is_flag=True, help="ID is a workflow: show all its tasks.")
@json_option
@tasks_option
@takes_runs("task_id")
@click.pass_context
def get(
    ctx: click.Context,
    task_id: str,
    history: bool,
    explain: bool,
    tree: bool,
    as_json: bool,
    redis_url: str | None,
) -> None:
    """Show one task: its fields, status and result.

    With --explain also the scheduler's last decision: the strategy, and the load of each possible agent (tasks/slots,
    +N if it may hold N more), or why an agent could not take the task.

    \b
    Examples:
      dts get 01JC5W3N8Q0000000000000000 --history
      dts get nightly-backup --json | jq -r .status
      dts get nightly-backup --explain
      dts get nightly --tree                        a workflow
      dts get release#42                            a run of a job

    \b
    Exit codes: 0 shown, whatever its status · 3 there is no such task · 5 no server
    """
    if tree or (isinstance(task_id, WorkflowRun) and not (history or explain)):
        from dts_tools.cli.commands.workflow import show

        _invoke(ctx, show, workflow_id=task_id, as_json=as_json)
        return
    from dts_tools.cli.api_task import json_of
    from dts_tools.cli.connection import open_tasks
    from dts_tools.cli.views.decision import decision_details
    from dts_tools.cli.views.task import TIMELINE, history_rows, task_details

    with open_tasks(ctx, redis_url) as place:
        task = place.tasks.get(task_id)
        if task is None and place.tasks.workflow(task_id):
            raise NotFound(f"{task_id} is a workflow: `dts get {task_id} --tree` shows its tasks")
        if task is None:
            raise NotFound(f"there is no task {task_id}. `dts list` shows the existing ones")
        changes = place.tasks.history(task_id) if history else []
        decision = (place.tasks.explain(task_id) or {}) if explain else {}
        if as_json:
            shown = {"history": changes} if history else {}
            print_json({**json_of(task), **shown, **({"decision": decision} if explain else {})})
            return
        print_details(task_details(task, place.clock.time()))
        if explain:
            print_line("")
            print_details(decision_details(decision))
        if history:
            print_line("")
            print_table(TIMELINE, history_rows(changes), elastic=["more"])


@click.command("list", short_help="List tasks, newest first.")
@click.option(
    "-s", "--status", "statuses", type=STATUS, multiple=True, help="Only tasks with this status (repeatable)."
)
@click.option("-t", "--type", "types", metavar="TYPE", multiple=True, help="Only tasks of this type (repeatable).")
@click.option("-n", "--name", metavar="BEGINNING", default="", help="Only tasks whose name begins with this.")
@click.option("-a", "--agent", "agents", metavar="ID", multiple=True, help="Only tasks on this agent (repeatable).")
@click.option(
    "--tag", "tags", type=PairType(), multiple=True, help="Only tasks with this tag (repeatable: with all of them)."
)
@click.option(
    "-j", "--job", "jobs", metavar="JOB", multiple=True, help="Only tasks of this job; * is any text (repeatable)."
)
@click.option("--since", type=MOMENT, help="Only tasks from this time on: 30d, 12h, 30m or 2026-11-07T03:00.")
@click.option("--until", type=MOMENT, help="Only tasks up to this time.")
@click.option("--grep", metavar="TEXT", help="Only tasks with this text in their output; not a pattern, in any case.")
@click.option("--quick", is_flag=True, help="With --grep: search only the beginning and end of archived logs.")
@click.option("--oldest-first", is_flag=True, help="Oldest first instead of newest first.")
@click.option("-l", "--limit", type=click.IntRange(1, 10_000), default=50, show_default=True, help="At most so many.")
@click.option("--cursor", default="", help="Continue a list; the last page printed this value.")
@json_option
@tasks_option
@click.pass_context
def list_tasks(ctx: click.Context, /, **options: Any) -> None:
    """List tasks, newest first: by creation time or, with --status, by the time they got that status.

    In a pipe the columns are: id, status, name, type, attempt, agent, created, run time in seconds.

    --grep searches all stored output of each attempt, and adds the matching line as the last column. After ten
    seconds it prints what it has found, and on stderr a cursor to continue the search.

    \b
    Examples:
      dts list --status FAILED --status CANCELLED
      dts list --status PENDING --oldest-first --limit 10
      dts list --tag team=a --tag stage=nightly --type python --name backup-
      dts list --job 'report*' --status FAILED
      dts list --grep 'connection refused' --since 30d
      dts list --limit 1000 | cut -f1,2
      dts list --json | jq -r '.tasks[].taskId'

    \b
    Exit codes: 0 listed, even if there is none · 2 invalid cursor or text · 5 no server · 6 --grep can't read a log
    """
    from dts_tools.cli.api_task import json_of
    from dts_tools.cli.connection import open_tasks
    from dts_tools.cli.views.task import task_table

    if options["quick"] and options["grep"] is None:
        raise click.UsageError("--quick needs --grep TEXT.")
    with open_tasks(ctx, options["redis_url"]) as place:
        if options["grep"] is not None:
            from dts_tools.cli.commands.grep import list_matches

            if not list_matches(place, options["grep"], _query(options), options):
                ctx.exit(ExitCode.INCOMPLETE)
            return
        tasks, cursor, error = _list_page(place, _query(options), options["limit"], options["cursor"])
        now = place.clock.time()
        if options["as_json"]:
            print_json({"tasks": [json_of(task) for task in tasks], "nextCursor": cursor or None})
        elif tasks or not on_terminal():
            print_table(*task_table(tasks, now), elastic=["name", "agent"])
        else:
            print_note("No tasks. `dts submit 'echo hello'` makes one.")
        if cursor and not options["as_json"]:
            print_note(f"There are more: --cursor {cursor}")
        if error:
            raise error


def _query(options: Mapping[str, Any]) -> "Query":
    from common.domain.query import Query
    from common.domain.stage5.job_patterns import checked_patterns

    try:
        patterns = checked_patterns(options["jobs"]) if options["jobs"] else ()
    except ValueError as error:
        raise click.BadParameter(str(error), param_hint="--job") from None
    return Query(
        statuses=tuple(map(Status, options["statuses"])),
        types=tuple(type_.upper() for type_ in options["types"]),
        name=options["name"],
        agents=tuple(options["agents"]),
        tags=dict(options["tags"]),
        jobs=patterns,
        since=options["since"],
        until=options["until"],
        oldest_first=options["oldest_first"],
    )


def _list_page(
    place: "TaskConnection", query: "Query", limit: int, cursor: str
) -> "tuple[list[AnyTask], str, Unavailable | None]":
    """Return a full page and the next cursor, even if many tasks have to be read. Only the last page may be shorter.

    If older tasks can't be read, as while the archive is away, return the newer ones and the error.
    """
    tasks: list[AnyTask] = []
    while True:
        try:
            page = place.tasks.find(query, limit - len(tasks), cursor)
        except Unavailable as error:
            if not tasks:
                raise
            return tasks, cursor, error
        tasks += page.tasks
        cursor = page.next_cursor
        if not cursor or len(tasks) >= limit:
            return tasks, cursor, None


@click.command(short_help="Cancel waiting or running tasks.")
@click.argument("task_ids", metavar="ID...", nargs=-1, required=True, type=RUN)
@json_option
@tasks_option
@takes_runs("task_ids")
@click.pass_context
def cancel(ctx: click.Context, task_ids: Sequence[str], as_json: bool, redis_url: str | None) -> None:
    """Cancel tasks. A waiting task is cancelled at once; a running one is stopped by its agent shortly after.

    The tasks that a task has submitted are cancelled with it, even if it has ended.

    \b
    Examples:
      dts cancel 01JC5W3N8Q0000000000000000
      dts cancel release#42
      dts list --status PENDING | cut -f1 | xargs dts cancel

    \b
    Exit codes: 0 cancelled or requested · 3 not found · 4 it had ended already · 5 no server
      With several ids, the highest code.
    """
    leave_to_workflow(ctx, task_ids, as_json=as_json)
    reasons: dict[str, str] = {}

    def ask(place: "TaskConnection") -> "Sequence[Answer]":
        answers = place.tasks.cancel(task_ids, BY)
        with suppress(DtsError):  # These reads only improve the texts.
            for task_id, answer in zip(task_ids, answers, strict=True):
                task = place.tasks.get(task_id) if answer == "REQUESTED" and not as_json else None
                if task and task.status in ("SUCCESS", "FAILED") and not task.cancel_requested:
                    reasons[task_id] = "requested: it has ended, and its descendants are being cancelled"
        return answers

    answer_each(ctx, redis_url, task_ids, ask, _CANCELLED, as_json=as_json, reasons=reasons)


def leave_to_workflow(ctx: click.Context, ids: Sequence[str], *, as_json: bool) -> None:
    """If a run like `release#42` is a workflow, run the command of this name in `dts workflow`, and exit. Internal."""
    from dts_tools.cli.commands.workflow import workflow

    if runs := [run for run in ids if isinstance(run, WorkflowRun)]:
        if as_json or len(ids) > 1:
            raise click.UsageError(f"nothing was changed: {runs[0]} is a workflow. Name it alone, and without --json.")
        _invoke(ctx, workflow.commands[str(ctx.command.name)], workflow_id=runs[0])
        ctx.exit()


def _invoke(ctx: click.Context, command: click.Command, **values: object) -> None:
    """Run another command on the same server. In a context of its own, a login would win over --redis-url."""
    defaults = {str(option.name): False for option in command.params if getattr(option, "is_flag", False)}
    if command.callback:
        command.callback(**defaults | values, redis_url=ctx.params["redis_url"])
