"""`dts session list` and `dts session end`: the sessions of people who have logged in with the provider."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

import click

from dts_tools.cli.errors import NotFound
from dts_tools.cli.groups import Group
from dts_tools.cli.options import api_option, json_option
from dts_tools.cli.sso import roles_text
from dts_tools.output.console import on_terminal, print_json, print_note, print_table

if TYPE_CHECKING:
    from dts_client.http import Http

person_option = click.option("--person", metavar="NAME", help="A name like alice~3f9a1c0b2d4e5f60, or only alice.")


@click.group(cls=Group, short_help="List and end the sessions of people.")
def session() -> None:
    """Manage the sessions of people who have logged in with OpenID Connect. Admins have all, others their own.

    \b
    Examples:
      dts session list
      dts session end --person alice
    """


@session.command("list", short_help="List the sessions.")
@person_option
@json_option
@api_option
def list_sessions(person: str | None, as_json: bool) -> None:
    """List sessions, newest first. In a pipe the columns are: id, person, role, via, address, started, ends.

    \b
    Examples:
      dts session list
      dts session list --person alice --json

    \b
    Exit codes: 0 listed · 2 there is no API with logins · 4 not allowed · 5 no server
    """
    from dts_client.sessions import PATH

    with _open_api() as api:
        found = api.ask("GET", PATH, query=[("person", person)] if person else [])
    if as_json:
        print_json(found)
    elif not found["sessions"] and on_terminal():
        print_note("No sessions.")
    else:
        rows = [
            [
                *(one["sessionId"], one["person"], roles_text(one) or " ".join([one["role"], *(one["jobs"] or ())])),
                one["via"],
                *(one["address"] or "", f"{one['createdAt'][:19]}Z", f"{one['expiresAt'][:19]}Z"),
            ]
            for one in found["sessions"]
        ]
        print_table(
            ("id", "person", "role", "via", "address", "started", "ends"),
            rows,
            optional=["role", "ends", "via", "started", "address"],
        )
        if found["more"]:
            print_note("There are more sessions. Use --person to see those of one person.")


@session.command(short_help="End a session, or all of one person.")
@click.argument("session_id", metavar="[ID]", required=False)
@person_option
@json_option
@api_option
def end(session_id: str | None, person: str | None, as_json: bool) -> None:
    """End the session with this ID, or all sessions of --person. All APIs refuse them within about a second.

    The person can log in again while they are in a group that has a role.

    \b
    Examples:
      dts session end 5f0c2a91be37
      dts session end --person alice

    \b
    Exit codes: 0 ended · 2 several people have this name · 3 there is no such session · 4 not allowed · 5 no server
    """
    from dts_client.resources import item_path
    from dts_client.sessions import PATH

    if "" in (session_id, person) or bool(session_id) == bool(person):
        raise click.UsageError("Give either the ID of a session, or --person NAME.")
    with _open_api() as api:
        if session_id:
            one = api.ask("DELETE", item_path(PATH, session_id), again=False)
            result = {"person": one["person"], "ended": [session_id]}
        else:
            result = api.ask("DELETE", PATH, query=[("person", person or "")], again=False)
    if not result["ended"]:
        raise NotFound(f"{person} has no session. `dts session list` shows who has one")
    if as_json:
        print_json(result)
        return
    for ended in result["ended"]:
        click.echo(f"{ended}\t{result['person']}\tended")


@contextmanager
def _open_api() -> Iterator[Http]:
    from stage5_ops.base.refusals import open_api

    with open_api(click.get_current_context(), "sessions need the API of a server") as (_, api):
        yield api


COMMANDS = [session]
