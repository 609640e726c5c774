"""Logins with a second real provider, which follows the standards more strictly than Keycloak."""

import base64
from collections.abc import Iterator

import pytest
import urllib3

from dts_tools.lab.errors import MissingServer
from stage5_ops.access.login import doctor
from tests.stage5.access.login.node_provider.running import install, log_in, running
from tests.stage5.access.login.provider import DEVICE_GRANT, Provider, providing
from tests.stage5.access.login.team import Team, backend, make_api, team
from tests.stage5.console.conftest import ORIGIN
from tests.support.needs import skip_or_fail

__all__ = ["backend", "make_api", "team"]
pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]

SECRET = "a+b/c=%:& d"
WEB = {"redirect_uris": [f"{ORIGIN}/login/callback"]}
BOTH = WEB | {"grant_types": ["authorization_code", DEVICE_GRANT]}
DEVICE = {"grant_types": [DEVICE_GRANT], "response_types": []}


@pytest.fixture(scope="module")
def issuer() -> Iterator[str]:
    try:
        install()
    except MissingServer as error:
        skip_or_fail(error)
    with running(
        [
            {"client_id": "dts", "client_secret": Provider.client_secret, **BOTH},
            {"client_id": "public", "token_endpoint_auth_method": "none", **BOTH},
            {"client_id": "urn:dts", "client_secret": SECRET, **BOTH},
            {"client_id": "web", "client_secret": SECRET, **WEB},
            {"client_id": "native", "token_endpoint_auth_method": "none", **DEVICE},
            {"client_id": "tv", "client_secret": "secret-of-the-tv", **DEVICE},
        ]
    ) as url:
        yield url


@pytest.fixture(autouse=True)
def _patient(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stage5_ops.access.login.oidc.http.TIMEOUT", 120)


@pytest.mark.parametrize(
    ("clients", "secret", "device_secret"),
    [
        ({"clientId": "public"}, "", ""),
        ({"clientId": "urn:dts"}, SECRET, ""),
        ({"clientId": "web", "deviceClientId": "native"}, SECRET, ""),
        ({"clientId": "web", "deviceClientId": "tv"}, SECRET, "secret-of-the-tv"),
    ],
)
def test_a_person_is_the_same_in_the_console_and_in_a_terminal(
    team: Team, issuer: str, clients: dict[str, str], secret: str, device_secret: str
) -> None:
    team.configure(issuer=issuer, **clients)
    team.api = team.another_api(oidc_client_secret=secret, oidc_device_client_secret=device_secret)
    browser = team.api.browser()
    page = browser.get(log_in(browser.get("/login/start").headers["Location"], "ada"))
    assert page.status == 303, page.text
    session = team.device_login(lambda code: log_in(code["url"], "ada")).json
    assert session.get("role") == "operator", session
    assert [found["person"] for found in team.sessions()] == [session["person"]] * 2
    assert [found.verdict for found in doctor.checks(team.backend.store, team.api.settings)] == ["ok"] * 4


def test_only_the_owner_of_an_address_gets_its_role(team: Team, issuer: str) -> None:
    team.configure(issuer=issuer, groupsClaim="email", scopes=["email"], groups={"ada@example.org": "admin"})
    assert team.device_login(lambda code: log_in(code["url"], "ada")).json["role"] == "admin"
    assert "email_verified" in team.device_login(lambda code: log_in(code["url"], "eve")).json["detail"]


def test_the_small_provider_refuses_the_same_requests(issuer: str) -> None:
    secret = Provider.client_secret
    requests = [
        ("", f"client_id=dts&client_secret={secret}", None),
        (f"dts:{secret}", "client_id=dts", None),
        ("", f"client_id=dts&client_id=dts&client_secret={secret}", "invalid_request"),
        (f"dts:{secret}", f"client_secret={secret}", "invalid_request"),
        (f"dts:{secret}", "client_id=public", "invalid_request"),
        ("dts:", "client_id=dts", "invalid_request"),
        ("", "client_id=dts", "invalid_client"),
    ]
    with providing() as small, urllib3.PoolManager() as http:
        for pair, form, error in requests:
            headers = {"Content-Type": "application/x-www-form-urlencoded"}
            if pair:
                headers["Authorization"] = f"Basic {base64.b64encode(pair.encode()).decode()}"
            for url in (f"{issuer}/device/auth", f"{small.issuer}/device/code"):
                assert http.request("POST", url, body=form, headers=headers).json().get("error") == error, (url, form)
