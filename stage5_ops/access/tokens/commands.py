"""`dts token add`, `link`, `list`, `revoke`: manage access to the API, with tokens in the store or in a file."""

import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click
from click.core import ParameterSource

from common.domain.errors import DtsError, NotAllowed, Unanswered
from dts_tools.cli.context_keys import API_URL
from dts_tools.cli.errors import NotFound, Refused, Unreachable
from dts_tools.cli.groups import Group
from dts_tools.cli.options import api_url_option, json_option, server_option, tasks_option
from dts_tools.output.console import print_json, print_note, print_table
from dts_tools.output.exit_codes import ExitCode
from stage5_ops.base.data_option import data_option, own_directory
from stage5_ops.base.target_option import has_server

if TYPE_CHECKING:
    from stage5_ops.access.tokens.places import Place

ROLES = ("viewer", "operator", "admin", "runner")
"""The same as common.process.tokens.Role, which takes too long to import for a help text."""

file_option = click.option(
    "--file",
    "-F",
    "file",
    type=click.Path(path_type=Path, dir_okay=False),
    envvar="DTS_API_TOKENS",
    show_envvar=True,
    help="Use this token file instead of the store.",
)


def _place_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add the options that say where the tokens are. Pass them on to `_open`."""
    return file_option(tasks_option(data_option(command)))


@click.group(cls=Group, short_help="Create, list and revoke tokens for the API.")
def token() -> None:
    """Manage the tokens that give access to the API and the console. Only their hashes are kept: in the store, or in
    the token file that --file or DTS_API_TOKENS names. A change applies within about a second.

    For the store you need the role admin at the API, or access to Redis (--redis-url), or to the data directory of
    `dts server` (--data).

    \b
    Examples:
      dts token add ci --role operator --days 90
      dts token list
      dts token revoke ci
      dts token add ci --role operator --file tokens
    """


@token.command("add", short_help="Create a token and print it once.")
@click.argument("name")
@click.option(
    "--role",
    type=click.Choice(ROLES),
    required=True,
    help="viewer: read only · operator: also tasks · admin: also agents and tokens · runner: only runs of some jobs.",
)
@click.option(
    "--job",
    "jobs",
    multiple=True,
    metavar="PATTERN",
    help="With --role runner: an existing job that it may run; * matches any text. Repeatable.",
)
@click.option(
    "--project",
    "projects",
    multiple=True,
    metavar="ID",
    envvar="DTS_PROJECT",
    show_envvar=True,
    help="Give the role only in this project. Repeatable.",
)
@click.option("--all-projects", is_flag=True, help="Give the role on the whole server, also in future projects.")
@click.option("--days", type=click.IntRange(1, 36_500), help="Days until it expires.  [default: never]")
@json_option
@file_option
@server_option
@api_url_option
@data_option
def new(
    name: str,
    role: str,
    *,
    jobs: tuple[str, ...],
    projects: tuple[str, ...],
    all_projects: bool,
    days: int | None,
    as_json: bool,
    **where: Any,
) -> None:
    """Create an API token for NAME, and print it.

    Use this to give a person or a program, such as your CI, access to the server. Copy the token now, because it can't
    be shown again.

    \b
    Examples:
      dts token add ci --role operator --days 90
      dts token add sales --role runner --job 'report*' --job export
      dts token add billing-lead --role admin --project billing
      export DTS_API_TOKEN="$(dts token add me --role admin --file tokens)"

    The `dts` command gets the token from `dts login` or from DTS_API_TOKEN. Other clients send it in the header
    `Authorization: Bearer …`.

    Once the server has a project, a new token needs --project or --all-projects. If you are the admin of one project,
    the tokens that you create belong to that project, and have names like ci@billing.

    \b
    Exit codes: 0 created · 2 the name is invalid or taken, or the file can't be written · 4 not allowed ·
    5 no server
    """
    from common.features.stage5.teams.projects import PROJECT_ID
    from common.process.tokens import NAME, jobs_of_role
    from stage5_ops.access.tokens.documents import WantedRights

    if all_projects and click.get_current_context().get_parameter_source("projects") is ParameterSource.ENVIRONMENT:
        projects = ()
    if not NAME.fullmatch(name):
        raise click.BadParameter(f"{name!r} is not a valid name: use up to 64 letters, digits, '.', '_' and '-'.")
    if not all(map(PROJECT_ID.fullmatch, projects)):
        raise click.UsageError("--project: write one id, with small letters and digits; repeat the option for more")
    try:
        jobs = jobs_of_role(role, jobs)
    except ValueError as error:
        raise click.UsageError(f"--job: {error}") from None
    rights = WantedRights(role=role, jobs=list(jobs), projects=list(projects), allProjects=all_projects)
    with _open(**where) as token_store:
        created = token_store.create(name, rights, days)
        # Printed before anything else can fail, because this is the only copy.
        if as_json:
            print_json(created)
            return
        click.echo(created["token"])
        if warning := token_store.warning():
            print_note(warning)
    everywhere = " on the whole server" if all_projects else ""
    until = f" until {created['until']}" if created["until"] else ""
    # The patterns are shown, because the shell may have replaced a * by names of files.
    who = f"a runner of {', '.join(jobs)}" if jobs else f"{'a' if role == 'viewer' else 'an'} {role}"
    who += f" in {', '.join(created['projects'])}" if created.get("projects") else everywhere
    named = "" if created["name"] == name else f" Its full name is {created['name']}."
    print_note(f"A token for {who}{until}.{named} It can't be shown again.")


@token.command(short_help="Print a link that logs a browser in for 30 days.")
@click.argument("name")
@click.option(
    "--url",
    default="",
    envvar="DTS_CONSOLE_URL",
    show_envvar=True,
    help="Where people open the console.  [default: the address of the API]",
)
@json_option
@_place_options
def link(name: str, url: str, as_json: bool, **where: Any) -> None:
    """Print a link that logs a browser in to the console with the stored token NAME. It works once, within 7 days, and
    replaces the token's earlier link. The session lasts 30 days, or until the token is revoked or expires.

    \b
    Examples:
      dts token link sales
      dts token link sales --url https://dts.example.com

    \b
    Exit codes: 0 created · 2 wrong options · 3 there is no such token, or it has expired · 4 not allowed · 5 no server
    """
    if url and not re.fullmatch(r"https?://[^\s/?#@]+/?", url):
        raise click.UsageError("--url: write an address without a path, like https://dts.example.com")
    with _open(**where) as token_store:
        if not (created := token_store.link(name, url.rstrip("/"))):
            raise NotFound(f"{token_store.title} has no valid token named {name!r}; create one with `dts token add`")
    if as_json:
        print_json(created)
        return
    click.echo(created["url"])
    print_note("Send it privately. It works once, within 7 days, and logs that browser in for 30 days.")
    if re.match(r"https?://(localhost|127\.[0-9.]+|\[::1\])[:/]", created["url"]):
        print_note("This address works only on this machine. For a colleague, add --url with the console's address.")


@token.command("list", short_help="List the tokens.")
@click.option("--links", is_flag=True, help="List unused login links, and the sessions of used ones.")
@json_option
@_place_options
def list_tokens(as_json: bool, links: bool, **where: Any) -> None:
    """List the tokens, without their secrets. In a pipe the columns are: name, role, until; for the store also: last
    used, created, created by. Jobs and projects follow if a token has some. The last use can be a minute behind.
    With --links they are: token, link or session, created by, used, expires. --json always has the links.

    \b
    Examples:
      dts token list
      dts token list --file tokens --json

    \b
    Exit codes: 0 listed · 2 the file or one of its lines can't be read · 4 not allowed · 5 no server
    """
    with _open(**where) as token_store:
        tokens, complaints = token_store.read()
    if as_json:
        print_json({"tokens": tokens})
    elif links:
        print_table(("token", "kind", "by", "used", "expires"), (row for one in tokens for row in _link_rows(one)))
    else:
        lists = [field for field in ("jobs", "projects") if any(one.get(field) for one in tokens)]
        columns = {**token_store.columns, **{field: field for field in lists}}
        rows = [{**one, **{field: ",".join(one.get(field) or ()) for field in lists}} for one in tokens]
        cells = ([one[field] or "" for field in columns] for one in rows)
        print_table(tuple(columns.values()), cells, optional=list(token_store.columns.values())[2:])
    for complaint in complaints:
        print_note(complaint)
    click.get_current_context().exit(ExitCode.USAGE if complaints else ExitCode.OK)


def _link_rows(listed: Mapping[str, Any]) -> Iterator[list[str]]:
    for found in listed.get("links", ()):
        kind = "session" if found["usedAt"] else "link"
        yield [listed["name"], kind, found["createdBy"] or "", found["usedAt"] or "", found["expiresAt"]]


@token.command(short_help="Revoke a token.")
@click.argument("name")
@json_option
@_place_options
def revoke(name: str, as_json: bool, **where: Any) -> None:
    """Revoke the token of NAME. All APIs refuse it within about a second, and its sessions in the console end.
    The login links that were created with it end too, with their sessions.

    \b
    Examples:
      dts token revoke ci
      dts token remove ci --file tokens

    \b
    Exit codes: 0 revoked · 2 the file can't be written · 3 there is no such token · 4 not allowed · 5 no server
    """
    with _open(**where) as token_store:
        # Before the revocation, because the caller may revoke its own token.
        created = _created_with(name, token_store)
        if not token_store.revoke(name):
            raise NotFound(f"{token_store.title} has no token named {name!r}")
    if created:
        print_note(f"Tokens that {name} created stay valid until you revoke them too: {', '.join(created)}")
    if as_json:
        print_json({"name": name})
    else:
        click.echo(f"{name}\t{'removed' if click.get_current_context().command is remove else 'revoked'}")


def _created_with(name: str, token_store: Place) -> list[str]:
    """Return the valid tokens that the token `name` has created; none if the list can't be read."""
    try:
        tokens = [row for row in token_store.read()[0] if row["name"] != name and not row.get("expired")]
    except DtsError:
        return []
    # A creator is API/TOKEN, or cli/USER for a command that opened the store itself.
    creator = re.compile(rf"(?!cli/).+/{re.escape(name)}")
    return [row["name"] for row in tokens if creator.fullmatch(row.get("createdBy") or "")]


remove = token.add_copy(revoke, "remove", "The same as revoke.")

COMMANDS = [token]


@contextmanager
def _open(file: Path | None, redis_url: str | None, data: Path | None) -> Iterator[Place]:
    """Yield the place of the tokens. An option on the command line takes precedence over the environment."""
    from dts_tools.cli.connection import refuse_project
    from stage5_ops.access.tokens.places import FileTokens

    ctx = click.get_current_context()
    typed = [
        name for name in ("file", "redis_url", "data") if ctx.get_parameter_source(name) is ParameterSource.COMMANDLINE
    ]
    typed += ["api_url"] if ctx.meta.get(API_URL) else []
    if len(typed) > 1:
        options = " and ".join(f"--{name.replace('_', '-')}" for name in typed)
        raise click.UsageError(f"{options} name different token stores; keep one.", ctx)
    if file and typed in ([], ["file"]):
        refuse_project(ctx)
        yield FileTokens(file)
        return
    try:
        with _open_store(ctx, redis_url, data) as token_store:
            yield token_store
    except Unanswered as error:
        raise Unreachable(f"{error}. `dts token list` shows what is stored now") from error
    except NotAllowed as error:
        raise Refused(
            f"{error}. An admin of the server can log in with `dts login URL`, or run this command on the server "
            "with --data DIR, or with --redis-url URL"
        ) from error


@contextmanager
def _open_store(ctx: click.Context, redis_url: str | None, data: Path | None) -> Iterator[Place]:
    from common.domain.tracing import called_by
    from dts_tools.cli.connection import current_caller, open_tasks, refuse_project
    from stage5_ops.access.tokens.places import ApiTokens

    if not (data or has_server(ctx, redis_url)):
        data = own_directory()
    if data:
        from stage5_ops.access.tokens.direct import RedisTokens, service_of_directory

        refuse_project(ctx)
        with service_of_directory(data) as service, called_by(current_caller()):
            yield RedisTokens(service)
        return
    with open_tasks(ctx, redis_url) as found:
        if found.api:
            yield ApiTokens(found.api)
        else:
            from stage5_ops.access.tokens.direct import RedisTokens

            yield RedisTokens(found.service)
