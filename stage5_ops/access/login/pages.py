"""The login in a browser: the authorization code flow, with PKCE, state and nonce.

The server stores nothing until a person has proved who they are. What it must remember meanwhile is in a signed cookie.
"""

import re
import secrets
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from typing import TYPE_CHECKING
from urllib.parse import urlencode, urlsplit

from flask import Response, request

from common.domain.errors import DtsError, Unavailable
from common.text.timestamps import to_seconds
from stage4_api.api.handling.problems import NOT_FOUND, Problem
from stage5_ops.access.login.access import current_login
from stage5_ops.access.login.errors import LoginRefused, ProviderRefused, ProviderUnavailable, problem_of
from stage5_ops.access.login.sessions.pages import SESSION_PAGES
from stage5_ops.console.page_request import PageRequest, PageRoute, redirect_to
from stage5_ops.console.security import is_cross_site, log_in, origin, safe_return_path
from stage5_ops.console.sessions import new_session

if TYPE_CHECKING:
    from stage5_ops.access.login.service import LoginService, NewSession

START, CALLBACK = "/login/start", "/login/callback"
WITHIN = 1800
"""How many seconds a person has at the provider."""
_LONGEST_BACK = 1500
"""A longer path would not fit into the cookie."""
_TEXTS = {
    "no-group": ("sso.no-group", "sso.no-group-do"),
    "no-project": ("sso.no-group", "sso.no-group-do"),
    "unverified": ("sso.no-group", "sso.unverified-do"),
    "groups-withheld": ("sso.failed", "sso.withheld-do"),
    "expired": ("sso.expired", "sso.expired-do"),
    "access_denied": ("sso.declined", "sso.declined-do"),
    "invalid_client": ("sso.failed", "sso.client-do"),
    "unauthorized_client": ("sso.failed", "sso.client-do"),
}
"""The title and the advice, by the reason of a refusal or the provider's error."""


@dataclass(frozen=True, slots=True)
class Flow:
    """A login that a browser has begun."""

    state: str
    nonce: str
    verifier: str
    back: str
    until: float


def start(visit: PageRequest) -> Response:
    """Send the browser to the provider. This is a GET, because the console's policy allows no form to lead there."""
    login, back = _login(), safe_return_path(request.args.get("back", "/"))
    back = back if len(back) <= _LONGEST_BACK else "/"
    try:
        provider = login.provider
        if urlsplit(provider.config.url).hostname != urlsplit(origin()).hostname and "moved" not in request.args:
            # The cookie must belong to the host that the provider sends the browser back to.
            query = urlencode({"back": back, "other": request.args.get("other", ""), "moved": 1})
            return redirect_to(f"{provider.config.url}{START}?{query}")
        state, nonce, verifier = (secrets.token_urlsafe(32) for _ in range(3))
        url = provider.authorization_url(state, nonce, verifier, prompt="login" if request.args.get("other") else None)
    except ProviderUnavailable as error:
        return _failed(visit, error, back)
    flow, response = Flow(state, nonce, verifier, back, visit.context.clock.time() + WITHIN), redirect_to(url)
    sealed, secure = visit.console.seal.sealed("login", asdict(flow)), origin().startswith("https:")
    response.set_cookie(_cookie(state), sealed, WITHIN, path=CALLBACK, secure=secure, httponly=True, samesite="Strict")
    return response


def finish(visit: PageRequest) -> Response:
    """Take the provider's answer, and start the session."""
    login, flow = _login(), _flow(visit)
    if flow is None and "again" not in request.args:
        # A request that comes from the provider's site has no cookies. One that our own page makes has them.
        url = f"{CALLBACK}?{urlencode({**request.args.to_dict(), 'again': 1})}"
        return Response(visit.console.pages.get_template("login-return.html").render(t=visit.words, url=url))
    if flow is None:
        if visit.role is not None:
            # The user went back in the browser's history.
            return visit.then("/")
        why = "this browser has not begun this login, or began it too long ago"
        return _failed(visit, login.audited(LoginRefused("expired", why)), "/")
    try:
        response = _enter(visit, login, _redeem(login, flow), flow.back)
    except (LoginRefused, ProviderRefused, Unavailable) as error:
        response = _failed(visit, error, flow.back)
    response.delete_cookie(_cookie(flow.state), path=CALLBACK)
    return response


def _flow(visit: PageRequest) -> Flow | None:
    """Return the login that this browser has begun with the state in the request."""
    state = request.args.get("state", "")
    found = visit.console.seal.opened("login", request.cookies.get(_cookie(state), ""))
    # The answer to a request from another site can't set the cookie of the session.
    valid = found and found["state"] == state and found["until"] > visit.context.clock.time() and not is_cross_site()
    return Flow(**found) if valid else None


def _redeem(login: LoginService, flow: Flow) -> NewSession:
    provider, given = login.provider, request.args
    if given.get("iss", provider.config.issuer) != provider.config.issuer:
        raise login.audited(LoginRefused("bad-token", "the answer comes from another issuer"))
    if "error" in given or not given.get("code"):
        raise login.audited(ProviderRefused(given.get("error", "no code"), given.get("error_description", "")))
    try:
        answer = provider.redeem(given["code"], flow.verifier)
    except ProviderRefused as error:
        raise login.audited(error) from None
    return login.start_session(answer, flow.nonce, "console")


def _enter(visit: PageRequest, login: LoginService, started: NewSession, back: str) -> Response:
    if visit.session.secret:
        # No browser has that session from now on. If it can't be ended, it expires.
        with suppress(DtsError):
            login.end(visit.session.secret)
    session, person = new_session(visit.console.seal, visit.context.clock.time()), started.session
    until = to_seconds(person["expiresAt"])
    log_in(visit, replace(session, until=until, name=person["person"], secret=started.secret))
    return visit.then(back)


def _failed(visit: PageRequest, error: DtsError, back: str) -> Response:
    problem, texts = problem_of(error), ("sso.failed", "sso.failed-do")
    if isinstance(error, ProviderUnavailable):
        _login().log_failure(error)
        texts = ("sso.down", "sso.down-do")
    elif isinstance(error, LoginRefused | ProviderRefused):
        texts = _TEXTS.get(error.reason if isinstance(error, LoginRefused) else error.code, texts)
    values: dict[str, object] = {"problem": problem, "error": error, "texts": texts, "back": back}
    # The link to the other language begins again, because the provider's answer works only once.
    values["here"] = lambda: f"{START}?{urlencode({'back': back})}"
    return visit.page("login-failed.html", problem.kind.status, live=False, **values)


def _login() -> LoginService:
    if (login := current_login()) is None:
        raise Problem(NOT_FOUND, "login by OpenID Connect is not set up; `dts docs login` says how")
    return login


def _cookie(state: str) -> str:
    """Each login has its own cookie, so that two tabs can log in at once."""
    return f"dts_login_{re.sub('[^A-Za-z0-9]', '', state)[:12]}"


PAGES = [PageRoute("GET", START, None, start), PageRoute("GET", CALLBACK, None, finish), *SESSION_PAGES]
