"""A provider that is down, hangs, changes its keys or answers nonsense locks out no token and no session."""

import json
import ssl
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any

import pytest
from joserfc import jwt
from joserfc.jwk import ECKey
from joserfc.jws import JWSRegistry

from dts_tools.lab.until import until
from stage5_ops.access.login.errors import LoginRefused, ProviderUnavailable
from stage5_ops.access.login.oidc import http
from tests.stage5.access.login.team import Team, backend, make_api, team
from tests.support.certificates import create_certificate

__all__ = ["backend", "make_api", "team"]


@pytest.mark.parametrize("trouble", ["go_down", "hang"])
def test_tokens_and_sessions_need_nothing_from_the_provider(team: Team, trouble: str) -> None:
    secret, person = team.session("ada"), team.browser("ada")
    getattr(team.provider, trouble)()
    team.provider.requests.clear()
    restarted = team.another_api()
    browser = restarted.browser()
    assert 'name="token"' in browser.get("/login").text
    assert browser.followed(browser.log_in(team.admin)).status == 200
    assert [team.ask(one, "GET /api/v1/tasks", restarted).status_code for one in (team.admin, secret)] == [200, 200]
    assert (person.get("/tasks").status, person.post("/logout").status) == (200, 303)
    assert team.provider.requests == []


@pytest.mark.long
def test_the_page_for_a_provider_that_is_down_leads_to_the_token_and_a_later_try_works(team: Team) -> None:
    team.provider.go_down()
    page = team.api.browser().get("/login/start?back=/tasks")
    assert (page.status, "Connection refused" in page.text, 'href="/login?back=/tasks"' in page.text) == (
        503,
        True,
        True,
    )
    team.provider.come_back()
    team.browser("ada")


def test_a_provider_that_hangs_is_given_up(team: Team, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(http, "TIMEOUT", 0.05)
    team.provider.hang()
    page = team.another_api().browser().get("/login/start")
    assert (page.status, "Single sign-on is not available" in page.text) == (503, True)


@pytest.mark.long
def test_logins_that_wait_for_the_provider_are_few_and_block_no_token(
    team: Team, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(http, "MAX_CALLS", 2)
    api = team.another_api(api_threads=1)
    team.provider.hang()
    with ThreadPoolExecutor() as pool:
        try:
            waiting = [pool.submit(api.browser().get, "/login/start") for _ in range(2)]
            until(lambda: len(team.provider.requests) == 2)
            assert "too many requests wait for the provider" in api.browser().get("/login/start").text
            browser = api.browser()
            assert browser.followed(browser.log_in(team.admin)).status == 200
            assert team.ask(team.admin, "GET /api/v1/tasks", api).status_code == 200
        finally:
            team.provider.come_back()
        assert [one.result().status for one in waiting] == [303, 303]


@pytest.mark.long
def test_a_new_key_works_at_once_and_a_removed_one_does_not(team: Team) -> None:
    first, second = (team.provider.id_token(team.provider.people["ada"]) for _ in range(2))
    team.session("ada")
    team.provider.rotate_keys(keep_old=True)
    team.session("ada")
    team.start_session(first)
    team.provider.rotate_keys()
    with pytest.raises(LoginRefused, match="ID token is invalid"):
        team.start_session(second)


@pytest.mark.long
def test_an_elliptic_key_several_audiences_and_unknown_fields_are_accepted(team: Team) -> None:
    key, now = ECKey.generate_key("P-256", {"kid": "ec"}), int(time.time())
    keys = [{"kty": "OKP", "kid": "other"}, key.as_dict(private=False) | {"issuer": team.provider.issuer}]
    team.provider.answers["/keys"] = (200, json.dumps({"keys": keys}).encode())
    claims = {"iss": team.provider.issuer, "aud": ["api", "dts"], "azp": "dts", "iat": now, "exp": now + 3600}
    header, lenient = {"alg": "ES256", "kid": "ec", "ver": 1}, JWSRegistry(strict_check_header=False)
    id_token = jwt.encode(header, claims | {"sub": "7", "groups": ["ops"]}, key, registry=lenient)
    assert team.ask(team.start_session(id_token)).json["name"].startswith("person~")


@pytest.mark.parametrize(
    ("metadata", "why"),
    [
        ({"issuer": "https://other.example"}, "must be exactly the same"),
        ({"authorization_endpoint": "http://other.example/authorize"}, "does not use HTTPS"),
        ({"authorization_endpoint": "javascript:alert(1)"}, "does not use HTTPS"),
        ({"authorization_endpoint": None}, "has no authorization_endpoint"),
    ],
)
def test_a_browser_is_not_sent_to_a_provider_with_unsafe_addresses(
    team: Team, metadata: dict[str, Any], why: str
) -> None:
    team.provider.metadata = metadata
    page = team.api.browser().get("/login/start")
    assert (page.status, why in page.text) == (503, True)


@pytest.mark.long
def test_answers_that_cant_be_used_start_no_session(team: Team) -> None:
    for path, answer, why in [
        ("/token", (500, b"<html>"), "status 500"),
        ("/token", (307, b""), "status 307"),
        ("/token", (200, b"[]"), "no JSON object"),
        ("/token", (200, b"[" * 100_000), "no JSON object"),
        ("/keys", (200, b" " * (http.MAX_ANSWER + 1)), "too long"),
        ("/keys", (200, b'{"keys": [7, {"kty": "RSA"}, {"kty": "oct", "k": "c2VjcmV0"}]}'), "no RSA or EC key"),
    ]:
        team.provider.answers = {path: answer}
        page = team.attempt("ada")[1]
        assert (page.status, why in page.text) == (503, True), why
    assert team.sessions() == []


@pytest.mark.long
def test_a_login_file_that_has_become_invalid_stops_only_new_logins(team: Team) -> None:
    secret = team.session("ada")
    team.file.write_text("groups: [")
    assert "login file of dts is invalid" in team.api.browser().get("/login/start").text
    assert (team.api.browser().get("/login").status, team.ask(secret).status_code) == (200, 200)


@pytest.mark.parametrize(("secret", "methods"), [("", None), ("a+b:c", ["client_secret_post"])])
@pytest.mark.long
def test_a_public_client_and_a_secret_in_the_form_work_too(team: Team, secret: str, methods: list[str] | None) -> None:
    team.provider.client_secret, team.provider.metadata = secret, {"token_endpoint_auth_methods_supported": methods}
    team.api = team.another_api()
    team.browser("ada")


class EmptyObject(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.send_header("Content-Length", "2")
        self.end_headers()
        self.wfile.write(b"{}")


@contextmanager
def https_server(certificate: Path, key: Path) -> Iterator[str]:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    with HTTPServer(("127.0.0.1", 0), EmptyObject) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=[0.02], daemon=True).start()
        try:
            yield f"https://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


@pytest.mark.long
def test_a_private_ca_is_trusted_only_if_the_login_file_names_it(team: Team, tmp_path: Path) -> None:
    files, logins = create_certificate(tmp_path), team.api.app.access.logins
    with https_server(files.certificate, files.key) as url:
        team.configure(issuer=url)
        with pytest.raises(ProviderUnavailable, match=r"certificate is not trusted .* goes into `ca`"):
            logins.provider.metadata()
        team.configure(issuer=url, ca=files.ca.name)
        with pytest.raises(ProviderUnavailable, match="the provider's issuer is 'None'"):
            logins.provider.metadata()
