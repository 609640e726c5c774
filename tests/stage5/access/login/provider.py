"""A small OpenID provider on this machine, which tests can tell to misbehave. `provider_http.py` serves it.

with providing() as provider:
    provider.add("ada", "dts-operators")
    callback = provider.log_in(authorization_url, "ada")  # or click the button "ada" in a browser
"""

import base64
import hashlib
import json
import secrets
import threading
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import cache
from typing import Any
from urllib.parse import parse_qsl, urlencode, urlsplit

from joserfc import jws
from joserfc.jwk import OctKey, RSAKey

from tests.stage5.access.login.provider_http import Listener, OAuthError

DEVICE_GRANT = "urn:ietf:params:oauth:grant-type:device_code"
FLAWS = ("unsigned", "hmac", "forged", "unknown-key", "garbage", "missing")
"""What `Provider.flaw` can be. `hmac` is signed with the client secret; `forged` names a published key, but is signed
with another one."""
Form = Mapping[str, str]


@dataclass
class Person:
    name: str
    groups: list[str]
    subject: str
    claims: dict[str, Any]


@dataclass
class Grant:
    """A login that has begun."""

    request: Form
    person: Person | None = None
    error: str = ""


@dataclass
class Provider:
    """Tests may change every field at any time."""

    client_id: str = "dts"
    client_secret: str = "secret-of-the-small-provider"
    """Empty for a public client."""
    device_client: tuple[str, str] | None = None
    """The id and the secret of the only client that may use the device flow."""
    secret_in: tuple[str, ...] = ("header", "form")
    """Where the client is registered to send its secret."""
    decodes_header: bool = True
    header: dict[str, Any] = field(default_factory=dict)
    """Added to the header of each ID token."""
    people: dict[str, Person] = field(default_factory=dict)
    claims: dict[str, Any] = field(default_factory=dict)
    """Replace those of each ID token, like `{"iss": …}` or `{"exp": 1}`. None removes a claim."""
    flaw: str = ""
    """One of FLAWS, for each ID token."""
    metadata: dict[str, Any] = field(default_factory=dict)
    """Replace entries of the discovery document. None removes one."""
    answers: dict[str, tuple[int, bytes]] = field(default_factory=dict)
    """Path → the status and body to answer with instead."""
    device: dict[str, Any] = field(default_factory=dict)
    """Replace entries of the answer that begins a device flow. None removes one."""
    device_errors: list[str] = field(default_factory=list)
    """The next polls get these, like `slow_down` or `expired_token`."""
    requests: list[tuple[str, Form]] = field(default_factory=list)
    """The path and the parameters of each request."""
    known: str = ""
    """The person whom a browser is logged in as. It is then sent back without a page."""
    issued: list[str] = field(default_factory=list)
    """The ID tokens."""

    def __post_init__(self) -> None:
        self._keys = [0]
        self._codes: dict[str, Grant] = {}
        self._devices: dict[str, Grant] = {}
        self._access: dict[str, Person] = {}
        self._lock = threading.Lock()
        self.listener = Listener(self)
        self.issuer = self.listener.url

    def add(self, name: str, /, *groups: str, subject: str = "", **claims: Any) -> Person:
        """Add or replace a person. The subject is `id-of-NAME` unless given."""
        self.people[name] = Person(name, list(groups), subject or f"id-of-{name}", claims)
        return self.people[name]

    def log_in(self, authorization_url: str, name: str | None) -> str:
        """Do what a person does in a browser, and return where it is sent back to. None declines."""
        return self.authorize(dict(parse_qsl(urlsplit(authorization_url).query)), name)

    def confirm(self, user_code: str, name: str | None) -> None:
        """Confirm a device's code as this person. None declines."""
        grant = next((one for one in list(self._devices.values()) if one.request["user_code"] == user_code), None)
        if grant is None:
            raise OAuthError("invalid_user_code")
        grant.person, grant.error = (self.people[name], "") if name else (None, "access_denied")

    @property
    def user_codes(self) -> list[str]:
        """The codes that wait for a person, oldest first."""
        return [one.request["user_code"] for one in list(self._devices.values()) if not (one.person or one.error)]

    def rotate_keys(self, *, keep_old: bool = False) -> None:
        self._keys = [*(self._keys if keep_old else []), self._keys[-1] + 1]

    def go_down(self) -> None:
        """Refuse connections until `come_back`."""
        self.listener.stop()

    def hang(self) -> None:
        """Accept requests, and answer none until `come_back`."""
        self.listener.answering.clear()

    def come_back(self) -> None:
        self.listener.start()

    def id_token(self, person: Person, nonce: str = "", client: str = "") -> str:
        now, client = int(time.time()), client or self.client_id
        usual = {"iss": self.issuer, "aud": client, "azp": client, "iat": now, "exp": now + 3600}
        unique = {"jti": secrets.token_hex(8), "nonce": nonce or None}
        self.issued.append(self._signed(_present(usual | unique | _about(person) | self.claims)))
        return self.issued[-1]

    def discovery(self) -> dict[str, Any]:
        paths = {
            "authorization_endpoint": "/authorize",
            "token_endpoint": "/token",
            "device_authorization_endpoint": "/device/code",
            "userinfo_endpoint": "/userinfo",
            "end_session_endpoint": "/logout",
            "jwks_uri": "/keys",
        }
        offered = {
            "issuer": self.issuer,
            "response_types_supported": ["code"],
            "grant_types_supported": ["authorization_code", DEVICE_GRANT],
            "subject_types_supported": ["public"],
            "scopes_supported": ["openid", "profile", "email", "groups"],
            "id_token_signing_alg_values_supported": ["RS256"],
            "code_challenge_methods_supported": ["S256"],
            "token_endpoint_auth_methods_supported": ["client_secret_basic", "client_secret_post"],
        }
        return _present(offered | {name: self.issuer + path for name, path in paths.items()} | self.metadata)

    def public_keys(self) -> dict[str, Any]:
        return {"keys": [_key(number).as_dict(private=False) for number in self._keys]}

    def authorize(self, request: Form, name: str | None) -> str:
        expected = {"client_id": self.client_id, "response_type": "code", "code_challenge_method": "S256"}
        if wrong := [key for key, value in expected.items() if request.get(key) != value]:
            raise OAuthError("invalid_request", f"wrong {wrong}")
        if "openid" not in request.get("scope", "").split():
            raise OAuthError("invalid_scope")
        answer = {"error": "access_denied"}
        if name:
            answer = {"code": secrets.token_urlsafe()}
            self._codes[answer["code"]] = Grant(request, self.people[name])
        back = request["redirect_uri"]
        return back + ("&" if "?" in back else "?") + urlencode(_present(answer | {"state": request.get("state")}))

    def begin_device(self, form: Form) -> dict[str, Any]:
        self._check_client(form, DEVICE_GRANT)
        device_code, user_code = secrets.token_urlsafe(), f"{secrets.token_hex(2)}-{secrets.token_hex(2)}".upper()
        self._devices[device_code] = Grant({**form, "user_code": user_code})
        page = f"{self.issuer}/device"
        links = {"verification_uri": page, "verification_uri_complete": f"{page}?user_code={user_code}"}
        codes = {"device_code": device_code, "user_code": user_code, "expires_in": 600, "interval": 1}
        return _present(codes | links | self.device)

    def token(self, form: Form) -> dict[str, Any]:
        self._check_client(form, form["grant_type"])
        redeem = {"authorization_code": self._redeem_code, DEVICE_GRANT: self._redeem_device}.get(form["grant_type"])
        if redeem is None:
            raise OAuthError("unsupported_grant_type")
        with self._lock:
            grant = redeem(form)
        assert grant.person
        digest = _base64(hashlib.sha256(form.get("code_verifier", "").encode()).digest())
        if grant.request.get("code_challenge", digest) != digest:
            raise OAuthError("invalid_grant", "PKCE verification failed")
        access = secrets.token_urlsafe()
        self._access[access] = grant.person
        id_token = self.id_token(grant.person, grant.request.get("nonce", ""), form["client_id"]) or None
        return _present({"access_token": access, "token_type": "Bearer", "expires_in": 3600, "id_token": id_token})

    def userinfo(self, access_token: str) -> dict[str, Any]:
        if access_token not in self._access:
            raise OAuthError("invalid_token", status=401)
        return _present(_about(self._access[access_token]))

    def _check_client(self, form: Form, grant_type: str) -> None:
        client = (grant_type == DEVICE_GRANT and self.device_client) or (self.client_id, self.client_secret)
        is_misplaced = "client_secret" in form and form["sent_in"] not in self.secret_in
        if is_misplaced or (form.get("client_id"), form.get("client_secret", "")) != client:
            raise OAuthError("invalid_client", "Invalid client or client credentials", status=401)

    def _redeem_code(self, form: Form) -> Grant:
        grant = self._codes.pop(form.get("code", ""), None)
        if grant is None or grant.request["redirect_uri"] != form.get("redirect_uri"):
            raise OAuthError("invalid_grant", "Code not valid")
        return grant

    def _redeem_device(self, form: Form) -> Grant:
        if self.device_errors:
            raise OAuthError(self.device_errors.pop(0))
        grant = self._devices.get(form.get("device_code", ""))
        if grant is None:
            raise OAuthError("invalid_grant", "Device code not valid")
        if grant.person is None:
            raise OAuthError(grant.error or "authorization_pending")
        return self._devices.pop(form["device_code"])

    def _signed(self, claims: dict[str, Any]) -> str:
        assert self.flaw in ("", *FLAWS)
        payload, key = json.dumps(claims).encode(), _key(self._keys[-1])
        if self.flaw in ("garbage", "missing"):
            return "not.a.token" if self.flaw == "garbage" else ""
        if self.flaw == "unsigned":
            return ".".join((_base64(b'{"alg":"none"}'), _base64(payload), ""))
        if self.flaw == "hmac":
            secret = OctKey.import_key(self.client_secret)
            return jws.serialize_compact({"alg": "HS256", "kid": key.kid}, payload, secret)
        signer = _key(-1) if self.flaw else key
        header = {"alg": "RS256", "typ": "JWT", "kid": signer.kid if self.flaw == "unknown-key" else key.kid}
        return jws.serialize_compact(header | self.header, payload, signer)


@contextmanager
def providing(**fields: Any) -> Iterator[Provider]:
    """Start a provider on a free port."""
    provider = Provider(**fields)
    provider.listener.start()
    try:
        yield provider
    finally:
        provider.listener.close()


@cache
def _key(number: int) -> RSAKey:
    """All providers share their keys, because making one takes a tenth of a second."""
    return RSAKey.generate_key(2048, {"kid": f"key-{number}", "use": "sig", "alg": "RS256"})


def _about(person: Person) -> dict[str, Any]:
    names = {"preferred_username": person.name, "name": person.name.title(), "email": f"{person.name}@example.org"}
    return {"sub": person.subject, "groups": person.groups} | names | person.claims


def _present(values: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in values.items() if value is not None}


def _base64(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()
