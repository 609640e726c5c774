"""The parts of `dts login` and `dts logout` for sessions with an OpenID provider."""

from collections.abc import Mapping
from contextlib import closing, suppress
from datetime import datetime
from typing import TYPE_CHECKING, Any

import click

from dts_client.clock import SystemClock
from dts_client.errors import BadSetting, DtsError, NotAllowed, Rejected, Unavailable
from dts_tools.cli.errors import Refused, Unreachable
from dts_tools.output.console import one_line, print_note

if TYPE_CHECKING:
    from dts_client.http import Http
    from dts_client.login import Login

SESSION_PREFIX = "dts_ss_"
"""How the secrets of sessions begin; see stage5_ops/access/login/session_check.py."""


def earlier_login() -> Login | None:
    """Return the saved login; None if there is none, or if it is damaged."""
    from dts_client.login import saved_login

    with suppress(BadSetting):
        return saved_login()
    return None


def is_session(login: Login) -> bool:
    """Return whether the login has a session instead of a token."""
    return login.token.startswith(SESSION_PREFIX)


def offers_sso(server: Login) -> bool:
    """Return whether the server has a provider; False if that is unknown."""
    from dts_client.device_login import is_offered

    with suppress(DtsError), closing(_connect(server)) as http:
        return is_offered(http)
    return False


def log_in_by_sso(server: Login) -> dict[str, Any]:
    """Run the device flow, and return the session with its `token`. Raises Refused, Unreachable and Unavailable."""
    from dts_client.device_login import device_flow

    again = f"dts login --sso {server.url}"
    try:
        with closing(_connect(server)) as http:
            # Not print_note, which would wrap the address.
            return device_flow(http, lambda line: click.echo(one_line(line), err=True))
    except Rejected as error:
        raise Refused(f"{str(error).replace('dts login --sso URL', again)}. Nothing was saved") from error
    except Unavailable as error:
        # The server's own answer says what to do.
        if error.api_code:
            raise Unreachable(f"{error}. Nothing was saved") from error
        raise
    except KeyboardInterrupt:
        print_note(f"Nothing was saved. To start again: {again}")
        raise


def end_session(login: Login) -> None:
    """End the session of a login, if it has one that has not ended yet. Raises DtsError."""
    if is_session(login):
        with closing(_connect(login, login.token)) as http:
            try:
                http.ask("DELETE", "/api/v1/me/session")
            except NotAllowed as error:
                if error.api_code != "UNAUTHENTICATED":
                    raise


def described(session: Mapping[str, Any]) -> str:
    """Return the words after "Logged in to URL"."""
    role = roles_text(session) or session["role"]
    return f" as {session['person']}, with the role {role}, until {local_time(session['expiresAt'])}"


def roles_text(holder: Mapping[str, Any]) -> str:
    """Return a text like "admin in shop, viewer everywhere" for a session or a caller; '' if it has no projects."""
    return ", ".join(
        " ".join([held["role"], *(held["jobs"] or ()), f"in {held['project']}" if held["project"] else "everywhere"])
        for held in holder.get("roles") or ()
    )


def local_time(text: str) -> str:
    """Return a time of the API in this machine's zone, to the minute."""
    return f"{datetime.fromisoformat(text).astimezone():%Y-%m-%d %H:%M %Z}"


def _connect(server: Login, token: str = "") -> Http:
    from dts_client.http import Http

    return Http(server.url, token, SystemClock(), ca=server.ca)
