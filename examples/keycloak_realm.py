# ruff: noqa: INP001  a script
"""Creates the realm `dts` in a Keycloak, with five people in five groups, and writes the settings for dts.

    eval "$(dts infra up -d --only keycloak)"
    python3 examples/keycloak_realm.py

It reads Keycloak's address from KEYCLOAK_URL, and its admin from KC_BOOTSTRAP_ADMIN_USERNAME (admin) and
KC_BOOTSTRAP_ADMIN_PASSWORD. The people's passwords and the client's secret are generated. See docs/login.md.
"""

import argparse
import json
import os
import secrets
import sys
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.parse import urlencode
from urllib.request import Request, urlopen

PEOPLE = {"alice": "developers", "bob": "release-managers", "carol": "dts-admins", "dave": "sales", "eve": "visitors"}
"""dts doesn't know the group `visitors`, so it refuses eve."""
SETTINGS = """\
issuer: {keycloak}/realms/dts
clientId: dts
url: {url}
groups:
  dts-admins: admin
  release-managers: operator
  developers: operator
  sales: {{role: runner, jobs: [sales-*]}}
"""


def client(url: str, secret: str) -> dict[str, Any]:
    """Return all that Keycloak must know about dts. In a realm of your own, you need only this."""
    groups = {"claim.name": "groups", "full.path": "false", "id.token.claim": "true"}
    return {
        "clientId": "dts",
        "secret": secret,
        "redirectUris": [f"{url}/login/callback"],
        "directAccessGrantsEnabled": False,
        # The device flow is for `dts login`.
        "attributes": {"oauth2.device.authorization.grant.enabled": "true", "pkce.code.challenge.method": "S256"},
        # Without it, the ID token has no groups.
        "protocolMappers": [
            {
                "name": "groups",
                "protocol": "openid-connect",
                "protocolMapper": "oidc-group-membership-mapper",
                "config": groups,
            }
        ],
    }


def person(name: str, password: str) -> dict[str, Any]:
    """Return a user. Keycloak would ask for missing names and addresses at the first login."""
    profile = {"username": name, "firstName": name.title(), "lastName": "Example", "email": f"{name}@example.com"}
    credentials = [{"type": "password", "value": password}]
    return profile | {"enabled": True, "groups": [PEOPLE[name]], "credentials": credentials}


def realm(url: str, secret: str, passwords: dict[str, str]) -> dict[str, Any]:
    """Return the realm, in the format of Keycloak's exports."""
    return {
        "realm": "dts",
        "enabled": True,
        "oauth2DevicePollingInterval": 2,
        "internationalizationEnabled": True,
        "supportedLocales": ["en", "zh-CN"],
        "groups": [{"name": group} for group in PEOPLE.values()],
        "users": [person(name, password) for name, password in passwords.items()],
        "clients": [client(url, secret)],
    }


def create(keycloak: str, admin: dict[str, str], document: dict[str, Any]) -> None:
    """Log in as Keycloak's admin, and create the realm."""
    form = urlencode({"grant_type": "password", "client_id": "admin-cli", **admin}).encode()
    try:
        token = json.loads(post(f"{keycloak}/realms/master/protocol/openid-connect/token", form, {}))["access_token"]
        headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
        post(f"{keycloak}/admin/realms", json.dumps(document).encode(), headers)
    except HTTPError as error:
        if error.code == 409:
            sys.exit(f"The realm dts exists already. To start again, delete it at {keycloak}/admin/.")
        sys.exit(f"{error.url} answered {error.code}: {error.read()[:300]!r}. Check the address and the password.")
    except OSError as error:
        sys.exit(f"Keycloak at {keycloak} can't be reached: {error}. `dts infra status` shows whether it runs.")


def post(url: str, body: bytes, headers: dict[str, str]) -> bytes:
    """Return the body of the answer."""
    with urlopen(Request(url, body, headers), timeout=300) as answer:  # noqa: S310  `main` has checked the scheme
        return answer.read()


def main() -> None:
    """Create the realm, and write the files."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--url", default="http://127.0.0.1:8080", help="where browsers find dts (%(default)s)")
    parser.add_argument("--folder", default="dts-login", type=Path, help="where to write the files (%(default)s)")
    given = parser.parse_args()
    keycloak, password = os.environ.get("KEYCLOAK_URL", "").rstrip("/"), os.environ.get("KC_BOOTSTRAP_ADMIN_PASSWORD")
    if not (keycloak.startswith(("http://", "https://")) and password):
        parser.error('set KEYCLOAK_URL and KC_BOOTSTRAP_ADMIN_PASSWORD: eval "$(dts infra env)"')
    admin = {"username": os.environ.get("KC_BOOTSTRAP_ADMIN_USERNAME", "admin"), "password": password}
    url, secret = given.url.rstrip("/"), secrets.token_urlsafe()
    passwords = {name: secrets.token_hex(8) for name in PEOPLE}
    files = {
        "login.yaml": SETTINGS.format(keycloak=keycloak, url=url),
        "client-secret": f"{secret}\n",
        "passwords": "".join(f"{name:6} {passwords[name]}  {group}\n" for name, group in PEOPLE.items()),
    }
    os.umask(0o077)
    given.folder.mkdir(parents=True, exist_ok=True)
    create(keycloak, admin, realm(url, secret, passwords))
    for name, text in files.items():
        (given.folder / name).write_text(text)
    sys.stdout.write(f"Created the realm dts. {given.folder} has the files {', '.join(files)}.\n")


if __name__ == "__main__":
    main()
