"""`dts logs`: prints the output of a run."""

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

import click

from common.domain.status import Status
from dts_tools.cli.errors import NotFound
from dts_tools.cli.options import RUN, json_option, tasks_option
from dts_tools.output.console import one_line, print_json, print_note

if TYPE_CHECKING:
    from dts_tools.cli.api_task import AnyTask
    from dts_tools.cli.connection import TaskConnection
    from dts_tools.cli.following import Shown


@click.command(short_help="Print a run's output; -f follows it live.")
@click.argument("task_id", metavar="RUN", type=RUN)
@click.option("-f", "--follow", is_flag=True, help="Print new output until the run has ended, retries included.")
@click.option(
    "--attempt",
    type=click.IntRange(min=1),
    metavar="N",
    help="Print the output of this attempt.  [default: the latest]",
)
@click.option("--raw", is_flag=True, help="Print control characters unchanged, even on a terminal.")
@click.option("--encoding", metavar="NAME", help="Convert the output from this encoding, like gbk, to UTF-8.")
@json_option
@tasks_option
@click.pass_context
def logs(ctx: click.Context, /, task_id: str, **options: Any) -> None:
    """Print the output of a run, with standard output and standard error together.

    Use this to see why a run failed, or add -f to watch one that is still running. RUN is an id, a run number like
    release#42, or a step like release#42.build. The name of a job, schedule or task stands for its newest run.

    \b
    Examples:
      dts logs -f 01JC5W3N8Q0000000000000000
      dts logs release#42
      dts logs release#42.build
      dts logs 01JC5W3N8Q0000000000000000 --attempt 1 | less
      dts logs 01JC5W3N8Q0000000000000000 --encoding gbk > report.txt

    If the run has steps, each line begins with the name of its step. If a step has failed, only the first failure is
    printed, unless you use -f, which always prints all steps. If you name a step that has many tasks or a child run,
    you get the output of the first task that failed, otherwise of one that is running, otherwise of the first one.

    In a pipe you get the exact bytes, or UTF-8 text with --encoding. On a terminal, colours and progress bars are
    shown, but other control sequences are removed, because they could take control of your terminal. --raw keeps them.

    If the output is longer than the task's --output-limit, its middle is missing, but the newest lines are always kept.
    A line marks the gap, and the exit code is 6. With -f you miss nothing, as long as the task prints less than 256 KiB
    per second, and less than half of that limit per second. If the server becomes unavailable, -f waits up to an hour
    for it.

    \b
    Exit codes: 0 printed (with -f: and it succeeded) · 1 with -f: it failed or was cancelled
      3 there is no such run or attempt · 5 no server · 6 printed, but some of the output is missing
    """
    from dts_tools.cli.connection import open_tasks
    from dts_tools.cli.following import Shown, follow_workflow, once_created
    from dts_tools.cli.log_source import task_with_output
    from dts_tools.cli.run_names import run_to_read
    from dts_tools.cli.views.output import TaskOutput
    from dts_tools.cli.waiting import exit_for, follow_output, noting_task_continues, print_outcome, print_output
    from dts_tools.cli.watcher import TaskWatcher

    if options["follow"] and options["as_json"]:
        raise click.UsageError("--follow and --json can't be combined: --follow prints output as it comes.")
    encoding = _encoding(options["encoding"]) if options["encoding"] else ""
    with open_tasks(ctx, options["redis_url"]) as connection:
        run = once_created(connection, task_id) if options["follow"] else run_to_read(connection, task_id)
        shown = Shown(children=True, raw=options["raw"], encoding=encoding)
        if run.is_workflow and options["follow"] and not options["attempt"]:
            ctx.exit(follow_workflow(connection, run.id, shown))
        if not (task := task_with_output(connection, run)):
            ctx.exit(_all_steps(connection, run.id, shown, options))
        task_id = task.task_id
        attempt = _attempt(task, options["attempt"])
        watcher = TaskWatcher(connection.tasks, connection.clock, task_id, follows=options["follow"])
        output = TaskOutput(raw=options["raw"], encoding=encoding, usual=task.spec.output_encoding)
        if options["follow"]:
            with noting_task_continues(task_id):
                task, reached = follow_output(watcher, max(attempt, 1), output)
                ctx.exit(print_outcome(task) or exit_for(reached))
        if options["as_json"]:
            document, code = _log_document(connection, task, attempt, encoding)
            print_json(document)
            ctx.exit(code)
        _note_not_started(task)
        if attempt:
            ctx.exit(exit_for(print_output(watcher, task, attempt, output)))


def _note_not_started(task: AnyTask) -> None:
    if task.status is Status.FAILED and task.result and not (task.agent and task.started_at):
        print_note(f"The task failed: {one_line(task.result.error)}")
    elif not task.attempt:
        print_note(f"The task has not started yet; it is {task.status}.")


def _all_steps(connection: TaskConnection, workflow_id: str, shown: Shown, options: Mapping[str, Any]) -> int:
    from dts_tools.cli.following import print_workflow_output
    from dts_tools.cli.workflows import require_workflow

    if options["attempt"]:
        raise click.UsageError(f"--attempt is for one step, like {workflow_id}.STEP.")
    if not options["as_json"]:
        return print_workflow_output(connection, workflow_id, shown)
    tasks = (connection.tasks.get(task["taskId"]) for task in require_workflow(connection, workflow_id)["tasks"])
    read = [_log_document(connection, task, task.attempt, shown.encoding) for task in tasks if task]
    print_json({"workflowId": workflow_id, "tasks": [document for document, _ in read]})
    return max((code for _, code in read), default=0)


def _log_document(connection: TaskConnection, task: AnyTask, attempt: int, encoding: str) -> tuple[object, int]:
    """Return the JSON of an attempt's output, and the exit code."""
    from common.domain.output import decoded_part
    from dts_client.text import encoding_of_parts
    from dts_tools.cli.waiting import exit_for
    from dts_tools.cli.watcher import LogPosition, TaskWatcher

    data, watcher = bytearray(), TaskWatcher(connection.tasks, connection.clock, task.task_id)
    over = task.status.final or task.attempt > attempt
    reached = watcher.read(attempt, LogPosition(0), data.extend, over=over) if attempt else LogPosition(0)
    encoding = encoding_of_parts(bytes(data[:4]), encoding or task.spec.output_encoding)
    text, _ = decoded_part(bytes(data), encoding, last=True)
    return {"taskId": task.task_id, "attempt": attempt, "log": text}, exit_for(reached)


def _encoding(name: str) -> str:
    from common.domain.parsing.field_types import text_encoding

    try:
        return text_encoding(name) or "utf-8"
    except ValueError as error:
        raise click.BadParameter(str(error), param_hint="--encoding") from None


def _attempt(task: AnyTask, asked: int | None) -> int:
    if asked is not None and asked > task.attempt:
        raise NotFound(f"task {task.task_id} has no attempt {asked}; attempts so far: {task.attempt}")
    return asked or task.attempt
