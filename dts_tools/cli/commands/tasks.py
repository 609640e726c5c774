"""`dts list`: lists tasks."""

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

import click

from common.domain.errors import Unavailable
from dts_tools.cli.commands.audit import MOMENT, warn_of_reversed_period
from dts_tools.cli.options import PairType, json_option, param_filter_option, tasks_option
from dts_tools.cli.status_filter import ShownStatus, has_status, status_option, stored_statuses
from dts_tools.output.console import on_terminal, print_json, print_note, print_table
from dts_tools.output.exit_codes import ExitCode

if TYPE_CHECKING:
    from common.domain.query import Query
    from dts_tools.cli.api_task import AnyTask
    from dts_tools.cli.connection import TaskConnection

_FILTERED_PAGE = 200


@click.command("list", short_help="List tasks, newest first.")
@status_option
@click.option("-t", "--type", "types", metavar="TYPE", multiple=True, help="Only tasks of this type (repeatable).")
@click.option("-n", "--name", metavar="BEGINNING", help="Only tasks whose name or function begins with this.")
@click.option("-a", "--agent", "agents", metavar="ID", multiple=True, help="Only tasks on this agent (repeatable).")
@click.option(
    "--tag", "tags", type=PairType(), multiple=True, help="Only tasks with this tag (repeatable: with all of them)."
)
@click.option(
    "-j", "--job", "jobs", metavar="JOB", multiple=True, help="Only tasks of this job; * is any text (repeatable)."
)
@param_filter_option
@click.option("--since", type=MOMENT, help="Only tasks from this time on: 30d, 12h, 30m or 2026-11-07T03:00.")
@click.option("--until", type=MOMENT, help="Only tasks up to this time.")
@click.option("--grep", metavar="TEXT", help="Only tasks with this literal text in their output, ignoring case.")
@click.option("--quick", is_flag=True, help="With --grep: search only the beginning and end of archived logs.")
@click.option("--oldest-first", is_flag=True, help="Oldest first instead of newest first.")
@click.option(
    "-l", "--limit", type=click.IntRange(1, 10_000), default=50, show_default=True, help="List at most this many tasks."
)
@click.option("--cursor", default="", help="Continue a list, with the cursor that its previous page printed.")
@json_option
@tasks_option
@click.pass_context
def list_tasks(ctx: click.Context, /, **options: Any) -> None:
    """List tasks, newest first.

    Use this to see what has run, what is waiting or what has failed, and to find the id of a task.

    \b
    Examples:
      dts list --status FAILED --status CANCELLED
      dts list --status FAILED --status retried --since 12h
      dts list --status PENDING --oldest-first --limit 10
      dts list --tag team=a --tag stage=nightly --type python --name backup-
      dts list --job 'report*' --status FAILED
      dts list -p day=2027-03-01 -p region=eu
      dts list --grep 'connection refused' --since 30d
      dts list --limit 1000 | cut -f1,2
      dts list --json | jq -r '.tasks[].taskId'

    Tasks are sorted by the time they were created. With --status, they are sorted by the time they got that status.

    A task that failed and was then retried no longer has the status FAILED. --status retried finds such tasks of jobs,
    and `dts get --history` shows how they failed.

    --grep searches all stored output of each attempt, and adds the matching line as the last column. After ten seconds
    it prints what it has found so far, and writes a cursor to standard error. Pass that to --cursor to continue the
    search.

    In a pipe the columns are: id, status, name, type, attempt, agent, created, run time in seconds.

    \b
    Exit codes: 0 listed, even if there is none · 2 invalid cursor or text · 5 no server · 6 --grep can't read a log
    """
    from dts_tools.cli.api_task import json_of
    from dts_tools.cli.connection import open_tasks
    from dts_tools.cli.views.task import task_table

    if options["quick"] and options["grep"] is None:
        raise click.UsageError("--quick needs --grep TEXT.")
    _warn_of_empty_filters(options)
    with open_tasks(ctx, options["redis_url"]) as connection:
        if options["grep"] is not None:
            from dts_tools.cli.commands.grep import list_matches

            if not list_matches(connection, options["grep"], _query(options), options):
                ctx.exit(ExitCode.INCOMPLETE)
            return
        query = _query(options)
        tasks, cursor, error = _list_page(connection, query, options["statuses"], options["limit"], options["cursor"])
        now = connection.clock.time()
        if options["as_json"]:
            print_json({"tasks": [json_of(task) for task in tasks], "nextCursor": cursor or None})
        elif tasks or not on_terminal():
            repeated = ["name"] if all(task.spec.name in task.task_id for task in tasks) else []
            optional = [*repeated, "project", "created", "agent", "took", "attempt", "type"]
            print_table(*task_table(tasks, now), elastic=["name"], optional=optional)
        else:
            print_note(_why_empty(query, options["statuses"]))
        if cursor and not options["as_json"]:
            print_note(f"There are more: --cursor {cursor}")
        if error:
            raise error


def _warn_of_empty_filters(options: Mapping[str, Any]) -> None:
    """An unset variable can make a list too long, and `xargs dts cancel` may read that list."""
    given = {"--name": [options["name"]], "--type": options["types"], "--agent": options["agents"]}
    for option, values in given.items():
        if "" in values:
            print_note(f"warning: {option} is empty, so the list may have more tasks than you meant.")


def _why_empty(query: Query, statuses: Sequence[ShownStatus]) -> str:
    from dts_client.query import given_fields

    filters = given_fields(query).keys() - {"oldest_first"}
    if statuses or filters:
        return "No task matches."
    return "No tasks. `dts submit 'echo hello'` makes one."


def _query(options: Mapping[str, Any]) -> Query:
    from common.domain.query import Query
    from common.text.name_patterns import checked_patterns

    try:
        patterns = checked_patterns(options["jobs"]) if options["jobs"] else ()
    except ValueError as error:
        raise click.BadParameter(str(error), param_hint="--job") from None
    warn_of_reversed_period(options["since"], options["until"])
    return Query(
        statuses=stored_statuses(options["statuses"]),
        types=tuple(type_.upper() for type_ in options["types"]),
        name=options["name"] or "",
        agents=tuple(options["agents"]),
        tags=dict(options["tags"]),
        jobs=patterns,
        params=dict(options["params"]),
        since=options["since"],
        until=options["until"],
        oldest_first=options["oldest_first"],
    )


def _list_page(
    connection: TaskConnection, query: Query, statuses: Sequence[ShownStatus], limit: int, cursor: str
) -> tuple[list[AnyTask], str, Unavailable | None]:
    """Return a full page and the next cursor, even if many tasks have to be read. Only the last page may be shorter.

    If older tasks can't be read, as while the archive is away, return the newer ones and the error.
    """
    from dts_tools.cli.api_task import json_of

    tasks: list[AnyTask] = []
    filtered = any(status.conditions for status in statuses)
    size = _FILTERED_PAGE if filtered else limit
    while True:
        try:
            page = connection.tasks.find(query, size, cursor)
        except Unavailable as error:
            if not tasks:
                raise
            return tasks, cursor, error
        read: Sequence[AnyTask] = page.tasks
        matches = [at for at, task in enumerate(read) if not filtered or has_status(json_of(task), statuses)]
        if filtered and len(matches) > limit - len(tasks):
            # Read a shorter page, so that its cursor skips no match.
            size = matches[limit - len(tasks)]
            continue
        tasks += [read[at] for at in matches]
        size = _FILTERED_PAGE if filtered else limit - len(tasks)
        cursor = page.next_cursor
        if not cursor or len(tasks) >= limit:
            return tasks, cursor, None
