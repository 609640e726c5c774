"""`dts agent token`, `tokens`, `revoke-token`, `label` and `revoke`: decide which machines may run tasks."""

import os
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from math import ceil, isfinite
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click
from click.core import ParameterSource

from common.domain.errors import NotAllowed, Unavailable
from dts_tools.cli.context_keys import API_URL
from dts_tools.cli.errors import NotFound, Refused, Unreachable
from dts_tools.cli.options import SECONDS, LabelType, json_option, tasks_option
from dts_tools.output.console import print_json, print_note, print_table
from stage5_ops.base.data_option import data_option, default_path
from stage5_ops.base.image import RUN_AGENT, in_image
from stage5_ops.base.target_option import sees_projects

if TYPE_CHECKING:
    from stage5_ops.agents.enrollment.terminal import EnrollmentApi

_ACCESS = "Log in with an admin token: `dts login URL`. Or run this on the server, with --data DIR"
_WARNINGS = {
    "loopback": (
        "Only this machine can join at {url}. For other machines, start the server with "
        "`dts server --listen 0.0.0.0:8443 --name HOST`, and create another token; or name its proxy with --url."
    ),
    "plain": "Agents don't join over plain HTTP. Replace {url} by the https:// address of your proxy, or use --url.",
}


def enrollment_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add --json, and the options for `open_enrollment`."""
    return json_option(tasks_option(data_option(command)))


def _url(ctx: click.Context, param: click.Parameter, value: str | None) -> str | None:
    from stage5_ops.agents.enrollment.join_command import url_problem

    if value is not None and url_problem(value) == "invalid":
        raise click.BadParameter("it is not an address like https://dts.example.com:8443.", ctx, param)
    return value and value.rstrip("/")


@click.command(short_help="Print the command that adds an agent.")
@click.option("--label", "labels", type=LabelType(), multiple=True, help="A label for the agent. Can be repeated.")
@click.option("--expires", type=SECONDS, default="1h", show_default=True, help="How long the token is valid.")
@click.option("--uses", type=int, default=1, show_default=True, help="How many agents can join with the token.")
@click.option(
    "--reuse",
    metavar="ID",
    default="",
    help="Let the new agent take the name of a revoked agent, or of a stopped direct agent.",
)
@click.option("--no-labels", is_flag=True, help="With --reuse: don't take the labels of the revoked agent.")
@click.option("--url", callback=_url, help="The server's address for the machine.  [default: that of your login]")
@click.option(
    "--no-fingerprint",
    is_flag=True,
    help="Leave the server's CA out of the token; use this if a proxy has its own certificate.",
)
@enrollment_options
def token(
    labels: Sequence[tuple[str, str]], url: str | None, no_fingerprint: bool, as_json: bool, **options: Any
) -> None:
    """Create a join token, and print the command that adds an agent with it.

    Use this when you want another machine to run tasks: create the token here, then run the printed command on that
    machine. Copy it now, because the token can't be shown again.

    \b
    Examples:
      dts agent token --label role=db
      dts agent token --uses 50 --expires 1d --json
      dts agent token --reuse db1 --url https://dts.example.com

    You need the role admin, or access to the data directory of `dts server` (--data), or access to Redis. The new agent
    will belong to your project, or to the one that you name with --project.

    \b
    Exit codes: 0 created · 2 wrong usage · 4 not allowed · 5 no server
    """
    from stage5_ops.agents.enrollment.join_command import choose_url, join_command
    from stage5_ops.agents.enrollment.token_format import JoinToken

    terms = {name: options.pop(name) for name in ("expires", "uses", "reuse")}
    _check(dict(labels), **terms)
    no_labels = options.pop("no_labels")
    if no_labels and (labels or not terms["reuse"]):
        raise click.UsageError("--no-labels needs --reuse, and can't be combined with --label.")
    with open_enrollment(**options) as api:
        created = api.create_join_token(dict(labels) if labels or no_labels else None, **terms)
        owner = ""
        if not as_json and sees_projects(api.http):
            owner = f" Joined machines will belong to the project {created.get('project')}."
    url = url or choose_url(api.http.urls, created["url"] or "")
    text = JoinToken.parse(created["token"]).secret if no_fingerprint else created["token"]
    command = join_command(url or "URL", text, created["reuse"])
    if as_json:
        print_json(created | {"token": text, "url": url or None, "command": command})
    else:
        click.echo(command)
        where = "the new machine" if created["uses"] == 1 else f"up to {created['uses']} machines"
        print_note(f"Run this on {where} before {created['expiresAt'][:16].replace('T', ' ')} UTC.{owner}")
        if created["reuse"] and not (labels or no_labels):
            print_note(f"Its labels will be: {_pairs(created['labels']) or 'none'}. Choose others with --label.")
        if in_image():
            print_note(f"For a container, name the machine with --id NAME, and write this before it: {RUN_AGENT}")
    _warn_of_url(url)


def _warn_of_url(url: str) -> None:
    from stage5_ops.agents.enrollment.join_command import url_problem

    problem = url_problem(url)
    if not url:
        print_note("Replace URL by the https:// address of the API, or use --url.")
    elif problem == "loopback" and in_image():
        print_note(
            f"Other machines and containers can't join at {url}. Start the server's container with `-p 8080:8080` and "
            "the command `server --name HOST`, and create another token; or name its proxy with --url."
        )
    elif problem:
        print_note(_WARNINGS[problem].format(url=url))


def _check(labels: Mapping[str, str], expires: float, uses: int, reuse: str) -> None:
    from pydantic import ValidationError

    from common.domain.parsing.names import error_message
    from stage5_ops.agents.enrollment.models import MAX_SECONDS, NewJoinToken

    if not (isfinite(expires) and 0 < expires <= MAX_SECONDS):
        raise click.BadParameter(f"it must be between 1s and {MAX_SECONDS // 86_400}d.", param_hint="--expires")
    try:
        NewJoinToken(labels=dict(labels), seconds=ceil(expires), uses=uses, reuse=reuse or None)
    except ValidationError as error:
        first = error.errors()[0]
        field, *name = first["loc"][:2] or ("uses",)
        hint = " ".join(["--label" if field == "labels" else f"--{field}", *map(repr, name)])
        raise click.BadParameter(f"{error_message(first)}.", param_hint=hint) from None


@click.command(short_help="List the join tokens.")
@enrollment_options
def tokens(as_json: bool, **where: Any) -> None:
    """List the join tokens, without their secrets, until a day after they have expired. In a pipe the columns are: id,
    state, used, expires, labels, reuses, created by. Those of `dts server token` have "(server)" in place of labels.

    \b
    Example:
      dts agent tokens

    \b
    Exit codes: 0 listed · 4 not allowed · 5 no server
    """
    with open_enrollment(**where) as api:
        found = api.join_tokens()
    if as_json:
        print_json({"joinTokens": found})
    else:
        print_table(
            ("id", "state", "used", "expires", "labels", "reuses", "by"),
            map(_row, found),
            optional=["expires", "labels", "reuses", "by"],
        )


def _pairs(labels: Mapping[str, str]) -> str:
    return ",".join(f"{name}={value}" for name, value in labels.items())


def _row(one: Mapping[str, Any]) -> Sequence[str]:
    labels = "(server)" if one.get("server") else _pairs(one["labels"])
    used = f"{one['used']}/{one['uses']}"
    return one["tokenId"], one["state"], used, one["expiresAt"], labels, one["reuse"] or "", one["createdBy"]


@click.command("revoke-token", short_help="Revoke a join token.")
@click.argument("token_id", metavar="ID")
@enrollment_options
def revoke_token(token_id: str, as_json: bool, **where: Any) -> None:
    """Revoke the join token with this ID from `dts agent tokens`. Agents that have joined with it stay.

    \b
    Example:
      dts agent revoke-token 3f2a9c41d07b

    \b
    Exit codes: 0 revoked · 3 there is no such token · 4 not allowed · 5 no server
    """
    from stage5_ops.agents.enrollment.token_format import FOR_AGENT, FOR_SERVER, ID_LENGTH, JoinToken

    if token_id.startswith((FOR_AGENT, FOR_SERVER)):
        # The secret itself must not become part of a URL.
        token_id = JoinToken.parse(token_id, server=token_id.startswith(FOR_SERVER)).digest[:ID_LENGTH]
    with open_enrollment(**where) as api:
        if not (token_id.isalnum() and api.revoke_join_token(token_id)):
            raise NotFound("there is no join token with this id; `dts agent tokens` lists them")
    if as_json:
        print_json({"tokenId": token_id})
    else:
        click.echo(f"{token_id}\trevoked")


@click.command(short_help="End the access of a joined agent.")
@click.argument("agent", metavar="ID")
@click.option("--dry-run", is_flag=True, help="Only show what would become of its tasks.")
@enrollment_options
def revoke(agent: str, dry_run: bool, as_json: bool, **where: Any) -> None:
    """Revoke a joined agent. The server refuses its requests at once, and the agent kills its tasks. They fail or run
    again elsewhere, as their `maxLost` says. This can't be undone; to stop an agent for a while, drain it.

    If the agent can't confirm their end, tasks with `onAgentLost: wait`, such as the steps of jobs, stay RUNNING until
    their time limit or `dts agent lost`.

    \b
    Examples:
      dts agent revoke db1 --dry-run
      dts agent revoke db1

    \b
    Exit codes: 0 revoked · 3 no agent has joined with this name · 4 not allowed · 5 no server
    """
    from stage5_ops.agents.enrollment.models import AGENT_ID
    from stage5_ops.agents.enrollment.terminal import revocation_notes

    with open_enrollment(**where) as api:
        revoked = api.revoke(agent, dry_run=dry_run) if re.fullmatch(AGENT_ID, agent) else None
        if not revoked:
            raise NotFound(
                f"no agent has joined as {agent!r}, or it is revoked already; `dts agent list` shows the names. "
                "A direct agent can't be revoked: stop it, and change the password of Redis"
            )
    if as_json:
        print_json(revoked)
        return
    click.echo(f"{agent}\t{'can be revoked' if dry_run else 'revoked'}")
    for note in revocation_notes(revoked):
        print_note(note)


@click.command(short_help="Change the labels of a joined agent.")
@click.argument("agent", metavar="ID")
@click.argument("labels", metavar="[NAME=VALUE]...", type=LabelType(), nargs=-1)
@click.option("--remove", metavar="NAME", multiple=True, help="A label to remove. Can be repeated.")
@enrollment_options
def label(agent: str, labels: Sequence[tuple[str, str]], remove: Sequence[str], as_json: bool, **where: Any) -> None:
    """Set and remove labels of a joined agent, and print all that it has then. The agent needs no restart, and keeps
    the tasks that it has already. Labels also decide which secrets it gets. If it is lent, its guests must accept it
    again after it has got a new label.

    \b
    Example:
      dts agent label web1 role=web zone=b --remove canary

    \b
    Exit codes: 0 changed · 2 invalid change · 3 no agent has joined with this name · 4 not allowed · 5 no server
    """
    from pydantic import ValidationError

    from common.domain.parsing.names import error_message
    from stage5_ops.agents.enrollment.models import AGENT_ID, LabelChange

    if not (labels or remove):
        raise click.UsageError("give NAME=VALUE or --remove NAME. `dts agent list` shows the labels.")
    try:
        change = LabelChange(labels=dict(labels), remove=list(remove))
    except ValidationError as error:
        first = error.errors()[0]
        given = f"{first['input'][:64]!r}: " if isinstance(first["input"], str) else ""
        raise click.UsageError(f"{given}{error_message(first)}.") from None
    with open_enrollment(**where) as api:
        found = api.label_agent(agent, change.labels, remove=change.remove) if re.fullmatch(AGENT_ID, agent) else None
        offers = [loan for loan in api.loans() if not loan["accepted"]] if found and labels else []
    if found is None:
        raise NotFound(
            f"no agent has joined as {agent!r}; `dts agent list` shows the names. A direct agent has DTS_LABELS instead"
        )
    if as_json:
        print_json({"agent": agent, "labels": found})
    else:
        click.echo(f"{agent}\t{_pairs(found)}")
    for guest in (offer["guest"] for offer in offers if offer["agent"] == agent):
        print_note(f"No tasks of {guest} start there until its admin accepts these labels: dts agent accept {agent}")


SUBCOMMANDS = {"agent": [token, tokens, revoke_token, label, revoke]}


@contextmanager
def open_enrollment(redis_url: str | None, data: Path | None) -> Iterator[EnrollmentApi]:
    """Yield the server of the options, the settings or the login; else that of the default data directory."""
    from common.clock import SystemClock
    from common.domain.tracing import called_by
    from dts_tools.cli.connection import Connection, current_caller, open_tasks
    from stage5_ops.agents.enrollment.terminal import EnrollmentApi

    ctx = click.get_current_context()
    if data and (ctx.meta.get(API_URL) or ctx.get_parameter_source("redis_url") is ParameterSource.COMMANDLINE):
        raise click.UsageError("--data, --api-url and --redis-url name different servers; keep one.", ctx)
    with ExitStack() as stack:
        try:
            found = None if data else stack.enter_context(open_tasks(ctx, redis_url))
        except Unavailable as error:
            if not (hasattr(os, "geteuid") and os.access(default_path(), os.R_OK)):
                raise Unreachable(f"no server is set. {_ACCESS}") from error
            found = None
        try:
            if found:
                yield EnrollmentApi(found.http)
            else:
                from stage5_ops.access.tokens.direct import service_of_directory

                with service_of_directory(data or default_path()) as service, called_by(current_caller()):
                    yield EnrollmentApi(Connection(service, SystemClock()).http)
        except NotAllowed as error:
            raise Refused(f"{error}. {_ACCESS}") from error
