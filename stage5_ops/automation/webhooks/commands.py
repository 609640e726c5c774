"""`dts hook deliveries` and `dts hook send`."""

from pathlib import Path

import click

from dts_tools.cli.groups import Group
from dts_tools.cli.options import api_option, json_option, wait_option
from dts_tools.output.console import print_json, print_note
from stage5_ops.automation.jobs.cli.job import job_argument


@click.group(cls=Group, short_help="Test the webhooks that start jobs.")
def hook() -> None:
    """A job with a `hook` starts when GitHub, GitLab or another service sends a signed request to
    /api/v1/hooks/JOB. `dts docs webhooks` is the manual.

    \b
    Examples:
      dts hook send build
      dts hook deliveries build

    \b
    In the job's file, for `dts apply`:
      hook:
        secret: build-hook
        params: {commit: /after}
        only: {/ref: refs/heads/main}
    """


@hook.command(short_help="List the last deliveries, with their outcomes.")
@job_argument
@json_option
@api_option
@click.pass_context
def deliveries(ctx: click.Context, job_id: str, as_json: bool) -> None:
    """List the last deliveries to the hook of JOB, newest first, and show its URL. Needs the role operator.

    In a pipe the columns are: time, outcome, count, sender, event, run, reason.

    \b
    Examples:
      dts hook deliveries build
      dts hook deliveries build | awk -F'\\t' '$2 == "refused" {print $7}'

    \b
    Exit codes: 0 listed, even if there is none · 3 there is no such job · 4 not allowed · 5 no server
    """
    from stage5_ops.automation.jobs.cli.connection import open_jobs
    from stage5_ops.automation.webhooks.terminal import HookApi, print_deliveries

    with open_jobs(ctx) as jobs, jobs.suggesting(job_id):
        api = HookApi(jobs.http)
        found, now = api.deliveries(job_id), jobs.connection.clock.time()
    if as_json:
        print_json(found)
    else:
        print_deliveries(found, api.url, now)


@hook.command(short_help="Send a signed test delivery.")
@job_argument
@click.argument("more", nargs=-1, metavar="")
@click.option("--data", metavar="JSON", help="The body. Without one, a ping is sent, which starts nothing.")
@click.option("--file", type=click.Path(exists=True, dir_okay=False, path_type=Path), help="Read the body from it.")
@click.option(
    "--as",
    "sender",
    type=click.Choice(["github", "gitlab", "bitbucket", "gitee", "token", "standard"]),
    default="github",
    show_default=True,
    help="Sign it as this sender does.",
)
@click.option("--event", default="", metavar="NAME", help="The event of GitHub or Bitbucket; by default a push.")
@wait_option
@json_option
@api_option
@click.pass_context
def send(
    ctx: click.Context,
    job_id: str,
    more: tuple[str, ...],
    data: str | None,
    file: Path | None,
    sender: str,
    event: str,
    as_json: bool,
    wait: bool = False,
) -> None:
    """Send a delivery to the hook of JOB. The secret's value comes from a prompt or standard input.

    A delivery with a body is a real one: it can start the job. Only --wait needs a token, so --api-url can be a
    proxy that passes on only the hooks.

    \b
    Examples:
      dts hook send build
      dts hook send build --data '{"ref": "refs/heads/main", "after": "4f2a9c1"}' < secret.txt
      dts hook send build --as gitlab --file push.json --api-url https://hooks.example.com

    \b
    Exit codes: 0 accepted, even if it started nothing · 2 wrong usage, or invalid values ·
    4 the secret is wrong, or there is no such hook · 5 no server · 1 with --wait: the run failed
    """
    from stage5_ops.automation.jobs.cli.connection import open_jobs
    from stage5_ops.automation.webhooks.terminal import HookApi, print_answer, read_body, read_secret

    if more:
        # They are not quoted, because they may be the secret.
        raise click.UsageError(
            "give only the job. The secret comes from standard input or a prompt, because other users can see "
            "arguments. If you typed it, remove it from your shell's history."
        )
    if event and sender not in ("github", "bitbucket"):
        raise click.UsageError("--event is for GitHub and Bitbucket. Others have `object_kind` or `type` in the body.")
    body = read_body(data, file)
    with open_jobs(ctx) as jobs:
        answer = HookApi(jobs.http).send(job_id, read_secret(job_id), body, sender, event)
        if wait and (answer.get("taskId") or answer.get("workflowId")):
            from dts_tools.cli.following import follow_run
            from dts_tools.cli.run_names import FoundRun

            print_note(answer["outcome"])
            ctx.exit(follow_run(jobs.connection, FoundRun.of(answer), as_json=as_json))
    if as_json:
        print_json(answer)
    else:
        print_answer(answer)


COMMANDS = [hook]
