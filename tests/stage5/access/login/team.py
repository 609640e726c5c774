"""APIs with a console and a login file, on one fake Redis, and the small provider with a few people."""

import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from common.features.audit.entry import AuditQuery
from stage5_ops.access.login.identity import person_name
from stage5_ops.access.tokens.store import create_admin_token
from tests.stage5.access.login.provider import Provider, providing
from tests.stage5.access.tokens.conftest import Managers
from tests.stage5.console.conftest import (
    ORIGIN,
    Browser,
    ConsoleApp,
    ConsoleBackend,
    MakeApi,
    PageResponse,
    backend,
    make_api,
)

__all__ = ["backend", "make_api", "team"]

GROUPS = {
    "admins": "admin",
    "ops": "operator",
    "staff": "viewer",
    "sales": {"role": "runner", "jobs": ["report*"]},
    "finance": {"role": "runner", "jobs": ["export"]},
}
PEOPLE = {"root": ["admins"], "ada": ["ops", "staff"], "vera": ["staff"], "sam": ["sales"], "guest": ["visitors"]}


class Team:
    """`api` is one API; `another_api` starts more on the same store. `admin` is a stored token."""

    def __init__(self, provider: Provider, backend: ConsoleBackend, make_api: MakeApi, folder: Path) -> None:
        self.provider, self.backend, self._make_api, self.file = provider, backend, make_api, folder / "login.yaml"
        self.managers, self.admin = Managers(backend.service), create_admin_token(backend.store)
        for name, groups in PEOPLE.items():
            provider.add(name, *groups)
        self.configure()
        self.api = self.another_api()

    def configure(self, **fields: Any) -> None:
        """Write the login file."""
        usual = {"issuer": self.provider.issuer, "clientId": "dts", "url": ORIGIN, "groups": GROUPS}
        self.file.write_text(json.dumps(usual | fields))

    def another_api(self, **settings: Any) -> ConsoleApp:
        usual = {"oidc_config": self.file, "oidc_client_secret": self.provider.client_secret, "rpc_secret": "shared"}
        return self._make_api(self.managers, **usual | settings)

    def name(self, person: str) -> str:
        return person_name(self.provider.issuer, self.provider.people[person].subject, person)

    def callback(self, browser: Browser, person: str | None, start: str = "/login/start") -> str:
        """Begin a login, and return the address that the provider sends the browser back to."""
        return self.provider.log_in(browser.get(start).headers["Location"], person)

    def attempt(self, person: str | None, start: str = "/login/start") -> tuple[Browser, PageResponse]:
        """Log in with a new browser. Returns it, and the last answer of dts."""
        browser = self.api.browser()
        return browser, browser.get(self.callback(browser, person, start))

    def browser(self, person: str) -> Browser:
        browser, answer = self.attempt(person)
        assert answer.status == 303, answer.text
        return browser

    def device_login(self, confirm: Callable[[dict[str, Any]], object]) -> Any:
        """Go through the device flow, and return the last answer of dts. `confirm` gets the first one."""
        client, path = self.api.app.test_client(), "/api/v1/login/device"
        begun: Any = client.post(path)
        if begun.status_code != 201:
            return begun
        confirm(begun.json)
        return client.post(f"{path}/token", json={"deviceCode": begun.json["deviceCode"]})

    def start_session(self, id_token: str) -> str:
        """Give an ID token to the API as the device flow does, and return the session's secret."""
        logins: Any = self.api.app.access.logins
        with self.api.app.test_request_context():
            return str(logins.start_session({"id_token": id_token}).secret)

    def session(self, person: str) -> str:
        return self.start_session(self.provider.id_token(self.provider.people[person]))

    def ask(self, secret: str, request: str = "GET /api/v1/me", api: ConsoleApp | None = None, **body: Any) -> Any:
        method, path = request.split()
        client, headers = (api or self.api).app.test_client(), {"Authorization": f"Bearer {secret}"}
        return client.open(path, method=method, json=body or None, headers=headers)

    def sessions(self) -> list[dict[str, Any]]:
        return list(self.ask(self.admin, "GET /api/v1/sessions").json["sessions"])

    def audit(self, verb: str) -> list[dict[str, Any]]:
        """Return the entries with this verb, oldest first."""
        self.api.app.refusals.close()
        return self.backend.store.audit_page(AuditQuery(verb=verb), 1000)[0][::-1]


@pytest.fixture
def team(backend: ConsoleBackend, make_api: MakeApi, tmp_path: Path) -> Iterator[Team]:
    with providing() as provider:
        yield Team(provider, backend, make_api, tmp_path)
