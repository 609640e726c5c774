"""`dts approve` and `dts reject`."""

from typing import TYPE_CHECKING, Any

import click

from dts_tools.cli.options import NOTE, RUN, api_option, json_option
from dts_tools.output.console import print_json, print_note
from stage5_ops.base.confirmation import confirm

if TYPE_CHECKING:
    from stage5_ops.automation.approvals.terminal import ApprovalApi

_comment = click.option("-m", "--comment", type=NOTE, default="", help="Kept in the history of the task.")
_yes = click.option("-y", "--yes", is_flag=True, help="Don't ask.")


@click.command(short_help="Approve a run that waits for it, or list those that wait.")
@click.argument("run_id", metavar="[RUN]", type=RUN, required=False)
@_comment
@_yes
@click.option("--dry-run", is_flag=True, help="Only show what would be approved.")
@json_option
@api_option
@click.pass_context
def approve(ctx: click.Context, /, run_id: str | None, **options: Any) -> None:
    """Approve RUN. It shows the job, its parameters and commands, and asks first.

    Nobody can approve a run that they have started, scheduled or retried. Without RUN, it lists all that wait. In a
    pipe the columns are then: id, job, task, parameters, started by, expires, and whether you may decide.

    \b
    Examples:
      dts approve
      dts approve release#42 -m 'agreed with the shop team'
      dts approve --json | jq -r '.approvals[] | select(.refusal == null) | .taskId'

    \b
    Exit codes: 0 approved, or listed · 2 not confirmed · 3 no such run · 5 no server
      4 refused: it is your own run, your role is too low, or it does not wait any more
    """
    from stage5_ops.automation.approvals.terminal import open_approvals, print_waiting

    if run_id is None and (options["yes"] or options["comment"]):
        raise click.UsageError("nothing was approved: name the run. `dts approve` lists those that wait.")
    with open_approvals(ctx) as api:
        if run_id is None:
            print_waiting(api.waiting(), api.now(), as_json=options["as_json"])
        else:
            _decide(api, "approve", run_id, options)


@click.command(short_help="Reject a run that waits for approval.")
@click.argument("run_id", metavar="RUN", type=RUN)
@_comment
@_yes
@json_option
@api_option
@click.pass_context
def reject(ctx: click.Context, /, run_id: str, **options: Any) -> None:
    """Reject RUN, which is then CANCELLED. It shows what would have run, and asks first.

    `dts approve` lists the runs that wait. To withdraw your own, use `dts cancel`.

    \b
    Examples:
      dts reject release#42 -m 'not before the backup has ended'

    \b
    Exit codes: 0 rejected · 2 not confirmed · 3 no such run · 5 no server
      4 refused: it is your own run, your role is too low, or it does not wait any more
    """
    from stage5_ops.automation.approvals.terminal import open_approvals

    with open_approvals(ctx) as api:
        _decide(api, "reject", run_id, options)


def _decide(api: ApprovalApi, verb: str, run_id: str, options: dict[str, Any]) -> None:
    from dts_tools.cli.run_names import run_to_change, run_to_read, tasks_of
    from stage5_ops.automation.approvals.terminal import print_request

    dry_run = options.get("dry_run")
    run = (run_to_read if dry_run else run_to_change)(api.connection, run_id)
    tasks = tasks_of(api.connection, run) if run.step else []
    chosen = min(tasks, key=lambda task: task.get("approval") != "waiting", default=None)
    request = api.request(chosen["taskId"] if chosen else run.id)
    refusal = request["refusal"]
    if not options["as_json"]:
        print_request(request, api.now())
    if not (refusal or dry_run or options["yes"]):
        advice = f"To {verb} this, add --yes."
        confirm(f"{verb.capitalize()} this?", "nothing was decided.", advice, may_ask=not options["as_json"])
    if not dry_run:
        request = api.decide(verb, request, options["comment"])
        what = request["workflowId"] if request["scope"] == "workflow" else request["taskId"]
        print_note(f"{what} is {request['state']}.")
    elif refusal:
        print_note(f"You can't decide on it: {refusal['detail']}.")
    if options["as_json"]:
        print_json(request)


COMMANDS = [approve, reject]
