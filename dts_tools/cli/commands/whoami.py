"""`dts whoami`: shows as whom the other commands act."""

import click

from dts_tools.cli.errors import NotFound
from dts_tools.cli.options import api_option, json_option
from dts_tools.cli.sso import local_time, roles_text
from dts_tools.output.console import print_details, print_json


@click.command(short_help="Show who you are for the server, and your role.")
@json_option
@api_option
@click.pass_context
def whoami(ctx: click.Context, as_json: bool) -> None:
    """Ask the server that the other commands use who you are: a person or a token, with the role. For a session of
    `dts login --sso`, it also shows your groups and when the session ends.

    \b
    Examples:
      dts whoami
      dts whoami --json | jq -r .role

    \b
    Exit codes: 0 shown · 3 the API is that of stage 4, or commands use a Redis directly ·
    4 the token is refused, or the session has ended · 5 the server can't be reached
    """
    from dts_client.http import Misdirected, Refused
    from dts_tools.cli.connection import open_tasks

    with open_tasks(ctx, None) as connection:
        if connection.api is None:
            raise NotFound("commands use a Redis directly, where nobody has a role. To use an API: dts login URL")
        try:
            me = {"url": connection.api.urls, **connection.api.ask("GET", "/api/v1/me")}
        except Refused as error:
            if error.status != 404 or isinstance(error, Misdirected):
                raise
            raise NotFound(
                f"{connection.api.urls} can't report who you are; that needs `dts server` or stage 5"
            ) from error
    if as_json:
        print_json(me)
        return
    session = me.get("session") or {}
    details = {
        "server": me["url"],
        "person" if me["kind"] == "person" else "token": me["name"] or "none; this server needs no token",
        "role": roles_text(me) or me["role"],
        "jobs": "" if me.get("roles") else ", ".join(me.get("jobs") or ()),
        "groups": ", ".join(session.get("groups") or ()),
        "session": session and f"{session['sessionId']}, until {local_time(session['expiresAt'])}",
    }
    print_details((name, value) for name, value in details.items() if value)
