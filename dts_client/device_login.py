"""Logs a person in with the server's OpenID provider, by the device flow. docs/login.md explains it.

    from dts_client import Client, log_in

    dts = Client(url, log_in(url)["token"])

After `dts login`, `Client()` needs none of this.
"""

import os
import sys
import threading
from collections.abc import Callable
from contextlib import closing

from dts_client.clock import Clock, SystemClock
from dts_client.environment import api_ca, api_url
from dts_client.errors import NotAllowed, Rejected, Unavailable, Untrusted
from dts_client.http import Document, Http, Refused
from dts_client.login import Login, with_saved_login

PATH = "/api/v1/login/device"
SLOWER = 5
"""By how many seconds each `slow_down` lengthens the interval (RFC 8628, section 3.5)."""
PATIENCE = 60.0
"""How long the API or its provider may be away while the person logs in, in seconds."""


def _print(line: str) -> None:
    sys.stderr.write(f"{line}\n")


def log_in(
    url: str = "",
    *,
    ca: str | os.PathLike[str] = "",
    show: Callable[[str], object] = _print,
    clock: Clock | None = None,
) -> Document:
    """Show an address and a code, wait until a person has confirmed it in any browser, and return the session.

    The session has `token`, `person`, `role`, `jobs` and `expiresAt`; it is not saved. `url` and `ca` are as for
    Client. `show` gets each line for the person. Raises NotAllowed if the login is declined, expires or gives no
    role; Rejected if the server has no provider; and Unavailable.
    """
    server = with_saved_login(Login(url or api_url(), "", os.fspath(ca) or api_ca()))
    with closing(Http(server.url, "", clock or SystemClock(), server.ca)) as http:
        return device_flow(http, show)


def is_offered(http: Http) -> bool:
    """Return whether the server has a provider. Stage 4 lacks the route. Raises Unavailable."""
    try:
        return http.ask("GET", PATH).get("offered") is True
    except (Refused, NotAllowed):
        return False


def device_flow(http: Http, show: Callable[[str], object]) -> Document:
    """Do what `log_in` does, with a connection that has no token."""
    if not is_offered(http):
        raise Rejected(f"{http.urls} has no provider for logins. Log in with a token; `dts token add` creates one")
    code = http.ask("POST", PATH)
    show("Open this address in a browser, on any device:")
    show(f"  {code['url']}")
    show(f"Log in there, and enter this code if you are asked: {code['userCode']}")
    clock, interval = http.clock, code["interval"]
    answered = clock.monotonic()
    end, away = answered + code["expiresIn"], False
    while clock.monotonic() < end:
        clock.wait(threading.Event(), interval)
        try:
            answer = http.ask("POST", f"{PATH}/token", {"deviceCode": code["deviceCode"]})
        except Unavailable as error:
            if isinstance(error, Untrusted) or clock.monotonic() - answered >= PATIENCE:
                raise
            if not away:
                show(f"Still trying, for up to {PATIENCE:g} s: {error}")
            away = True
            continue
        if "token" in answer:
            return answer
        answered, away = clock.monotonic(), False
        if answer.get("status") == "slow_down":
            interval += SLOWER
            show(f"The provider asks to slow down; checking every {interval} s. You need not start again.")
    raise NotAllowed("the code expired before it was confirmed. For a new one, run `dts login --sso URL`")
