"""`dts project add`, `list`, `get`, `set`, `remove`."""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, cast

import click

from dts_tools.cli.groups import Group
from dts_tools.cli.notify_options import notify_from, notify_options
from dts_tools.cli.options import PROJECT_ID, F, api_url_option, json_option
from dts_tools.output.console import print_json, print_note
from dts_tools.output.exit_codes import ExitCode
from stage5_ops.base.confirmation import confirm

if TYPE_CHECKING:
    from stage5_ops.system.projects.operations import ProjectShown
    from stage5_ops.system.projects.routes import ProjectAdded, ProjectRemoved

_SETTINGS = ("notify", "max-running", "max-waiting")


def _settings_options(command: F) -> F:
    for name, text in (
        ("--max-waiting", "How many of its tasks may wait.  [default: 100,000, or a tenth of the queue if less]"),
        ("--max-running", "How many of its tasks may run at once.  [default: no limit]"),
    ):
        command = click.option(name, type=click.IntRange(1), metavar="N", help=text)(command)
    return notify_options(command)


@click.group(cls=Group, short_help="Share one server between teams.")
def project() -> None:
    """A project owns the jobs, schedules, secrets and calendars whose names begin with its id and a dash, and has its
    own machines and tokens. If you have several projects, choose one with --project ID or DTS_PROJECT in any other
    command that uses the API. `dts docs projects` is the manual.

    \b
    Examples:
      dts project add billing --notify secret:billing-chat
      dts token add billing-lead --role admin --project billing
      dts list --project billing
    """


@project.command(short_help="Add a project.")
@click.argument("name", metavar="ID", type=PROJECT_ID)
@_settings_options
@click.option(
    "--agent", "agents", metavar="NAME", multiple=True, help="Transfer this joined machine to the project (repeatable)."
)
@click.option("--borrow", metavar="NAME", multiple=True, help="Lend it this machine, with a sandbox (repeatable).")
@click.option("--dry-run", is_flag=True, help="Only list what it would adopt, and what would break.")
@click.option("--yes", is_flag=True, help="Adopt without asking.")
@json_option
@api_url_option
@click.pass_context
def add(ctx: click.Context, /, name: str, dry_run: bool, yes: bool, as_json: bool, **given: Any) -> None:
    """Add a project. This needs an admin of the server.

    The project adopts the definitions whose names begin with ID and a dash; their earlier runs stay in the project
    default. The command lists them and asks first. It refuses while anything would break, and says what to do.

    \b
    Examples:
      dts project add billing --dry-run
      dts project add billing --agent db1 --max-running 20

    \b
    Exit codes: 0 added · 2 invalid input, or not confirmed · 4 something would break, or not allowed · 5 no server
    """
    from stage5_ops.system.projects.terminal import open_projects, print_adoption, print_result, refuse_obstacles

    settings = _settings(given) | {"agents": list(given["agents"]), "borrow": list(given["borrow"])}
    with open_projects(ctx) as api:
        report = result = cast("ProjectAdded", api.add_project(name, dry_run=True, **settings))
        print_adoption(report)
        if as_json and report["obstacles"]:
            print_json(report)
            ctx.exit(ExitCode.REFUSED)
        refuse_obstacles(report["obstacles"])
        if not dry_run:
            if report["adopted"] and not yes:
                confirm(f"Add the project {name}?", "Nothing was changed.", "To adopt these, add --yes.")
            result = cast("ProjectAdded", api.add_project(name, **settings))
    for note in result["notes"]:
        if note not in report["notes"]:
            print_note("warning:", note)
    print_result(result, "unchanged" if name in api.known else "can be added" if dry_run else "added", as_json=as_json)


@project.command("list", short_help="List your projects.")
@json_option
@api_url_option
@click.pass_context
def list_projects(ctx: click.Context, as_json: bool) -> None:
    """List your projects. In a pipe the columns are: id, maxRunning, maxWaiting, receivers.

    \b
    Example:
      dts project list --json | jq -r '.projects[].projectId'

    \b
    Exit codes: 0 listed · 4 not allowed · 5 no server
    """
    from stage5_ops.system.projects.terminal import open_projects, print_projects

    with open_projects(ctx) as api:
        found = list(api.known.values())
    if as_json:
        print_json({"projects": found})
    else:
        print_projects(found)


@project.command("get", short_help="Show a project's receiver and quotas.")
@click.argument("name", metavar="ID", type=PROJECT_ID)
@json_option
@api_url_option
@click.pass_context
def show(ctx: click.Context, name: str, as_json: bool) -> None:
    """Show the settings of a project. `dts agent list --project ID` shows its machines.

    \b
    Example:
      dts project get billing

    \b
    Exit codes: 0 shown · 3 there is no such project · 4 not allowed · 5 no server
    """
    from stage5_ops.system.projects.terminal import open_projects, print_project

    with open_projects(ctx) as api:
        print_project(api.require(name), as_json=as_json)


@project.command("set", short_help="Change a project's receiver or quotas.")
@click.argument("name", metavar="ID", type=PROJECT_ID)
@_settings_options
@click.option("--reset", type=click.Choice(_SETTINGS), multiple=True, help="Give a setting its default (repeatable).")
@json_option
@api_url_option
@click.pass_context
def set_project(ctx: click.Context, /, name: str, reset: Sequence[str], as_json: bool, **given: Any) -> None:
    """Change the given settings. A project's admin can change its receiver; quotas need an admin of the server.

    \b
    Example:
      dts project set billing --notify mailto:billing@example.com --reset max-running

    \b
    Exit codes: 0 changed · 2 invalid input · 3 there is no such project · 4 not allowed · 5 no server
    """
    from stage5_ops.system.projects.terminal import open_projects, print_project

    settings = _settings(given)
    for option in reset:
        if settings.setdefault(option.replace("-", "_"), None):
            raise click.UsageError(f"--{option} and --reset {option} can't be combined; remove one.")
    if not settings:
        raise click.UsageError("give --notify, --max-running, --max-waiting or --reset.")
    with open_projects(ctx) as api:
        print_project(cast("ProjectShown", api.set_project(name, **settings)), as_json=as_json)


@project.command(short_help="Remove an empty project.")
@click.argument("name", metavar="ID", type=PROJECT_ID)
@json_option
@api_url_option
@click.pass_context
def remove(ctx: click.Context, name: str, as_json: bool) -> None:
    """Remove a project that has no definitions, machines or unfinished runs, and revoke its tokens. A later project
    with this id does not get its finished runs. This needs an admin of the server.

    \b
    Example:
      dts project remove billing

    \b
    Exit codes: 0 removed · 3 there is no such project · 4 it is not empty, or not allowed · 5 no server
    """
    from stage5_ops.system.projects.terminal import open_projects, print_result

    with open_projects(ctx) as api:
        removed = cast("ProjectRemoved", api.remove_project(name))
    if removed["revokedTokens"]:
        print_note(f"Its tokens are revoked: {', '.join(removed['revokedTokens'])}")
    print_result(removed, "removed", as_json=as_json)


COMMANDS = [project]


def _settings(given: dict[str, Any]) -> dict[str, Any]:
    notify = notify_from(given["notify"], given["notify_on"], given["notify_header"])
    settings = {"notify": notify, "max_running": given["max_running"], "max_waiting": given["max_waiting"]}
    return {name: value for name, value in settings.items() if value}
