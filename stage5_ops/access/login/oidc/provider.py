"""Provider: discovery, the requests of a login, and the check of ID tokens."""

import base64
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any
from urllib.parse import quote, urlencode

from authlib.common.errors import AuthlibBaseError
from authlib.oauth2.rfc6749.parameters import prepare_grant_uri
from authlib.oauth2.rfc7636 import create_s256_code_challenge
from authlib.oidc.core import CodeIDToken
from joserfc import jwt
from joserfc.errors import JoseError
from joserfc.jwk import KeySet, import_key
from joserfc.jws import JWSRegistry

from common.clock import Clock
from stage5_ops.access.login.config import LoginConfig, is_private_url
from stage5_ops.access.login.errors import LoginRefused, ProviderRefused, ProviderUnavailable, printable
from stage5_ops.access.login.oidc.http import MAX_ANSWER, JsonClient

ALGORITHMS = ("RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512")
"""Only signatures with the provider's private key. Neither a token nor the provider can add to this list."""
LEEWAY = 60
"""By how many seconds the clocks of dts and the provider may differ."""
DISCOVERY_AGE = 30.0
"""For how many seconds the provider's addresses are reused."""
_WRONG_CLIENT = ("invalid_client", "unauthorized_client")


class _Registry(JWSRegistry):
    """The library's limits are too low for a header with certificates, thousands of groups, or a key of 8192 bits."""

    max_header_length = max_payload_length = max_signature_length = MAX_ANSWER


class Provider:
    """Thread-safe. Creating it contacts nobody. Its methods block for a few seconds, and raise ProviderUnavailable."""

    def __init__(self, config: LoginConfig, client_secret: str, clock: Clock, device_secret: str = "") -> None:
        self.config, self._secret, self._clock = config, client_secret, clock
        self._http = JsonClient(config.ca)
        self._discovered: tuple[float, Mapping[str, Any]] = (float("-inf"), {})
        self._device = self
        if config.device_client_id:
            second = replace(config, client_id=config.device_client_id, device_client_id="")
            self._device = Provider(second, device_secret, clock)

    def for_devices(self) -> Provider:
        """Return the provider with the client of the device flow. Raises LoginRefused if that client can't be used."""
        is_other = self._device.config.client_id != self.config.client_id
        if is_other and self._device.metadata().get("subject_types_supported") == ["pairwise"]:
            raise LoginRefused(
                "two-subjects",
                "the provider gives a person another subject for each client, so people could approve their own runs. "
                f"Ask an admin to write `deviceClientId: {self.config.client_id}` in the login file, and to allow "
                "public client flows for that client",
            )
        return self._device

    def metadata(self) -> Mapping[str, Any]:
        """Return the provider's discovery document."""
        now, (at, found) = self._clock.monotonic(), self._discovered
        if now - at >= DISCOVERY_AGE:
            found = self._http.request(f"{self.config.issuer.rstrip('/')}/.well-known/openid-configuration")
            if found.get("issuer") != self.config.issuer:
                raise ProviderUnavailable(
                    f"the provider's issuer is {printable(str(found.get('issuer')))!r}, but the login file has "
                    f"{self.config.issuer!r}; they must be exactly the same"
                )
            self._discovered = (now, found)
        return found

    def endpoint(self, name: str) -> str:
        """Return an address of the discovery document, like `token_endpoint`."""
        url = self.metadata().get(name)
        if not isinstance(url, str):
            raise ProviderUnavailable(f"the provider has no {name}")
        if not is_private_url(url):
            raise ProviderUnavailable(f"the provider's {name} {printable(url)!r} does not use HTTPS")
        return url

    def authorization_url(self, state: str, nonce: str, verifier: str, *, prompt: str | None = None) -> str:
        """Return the address at which a browser logs in."""
        config, challenge = self.config, create_s256_code_challenge(verifier)
        more = {"nonce": nonce, "code_challenge": challenge, "code_challenge_method": "S256", "prompt": prompt}
        url, scope = self.endpoint("authorization_endpoint"), " ".join(config.scopes)
        return prepare_grant_uri(url, config.client_id, "code", config.redirect_uri, scope, state, **more)

    def redeem(self, code: str, verifier: str) -> dict[str, Any]:
        """Exchange the code that a browser has brought for tokens. Raises ProviderRefused."""
        form = {"code": code, "code_verifier": verifier, "redirect_uri": self.config.redirect_uri}
        return self.post("token_endpoint", {"grant_type": "authorization_code", **form})

    def post(self, endpoint: str, form: Mapping[str, str]) -> dict[str, Any]:
        """Send a form as this client, and return the answer. Raises ProviderRefused if it is an error of OAuth."""
        url, begins = self.endpoint(endpoint), endpoint == "device_authorization_endpoint"
        methods, refusals = self.metadata().get("token_endpoint_auth_methods_supported"), []
        for credentials in _credentials_to_try(self.config.client_id, self._secret, methods, begins_device_flow=begins):
            headers = {"Content-Type": "application/x-www-form-urlencoded", **credentials.headers}
            try:
                return self._http.request(url, headers, urlencode({**form, **credentials.form}))
            except ProviderRefused as error:
                # A code works once, so it is sent again only if the provider did not get as far as looking at it.
                if error.code not in _WRONG_CLIENT and not (begins and error.code == "invalid_request"):
                    raise
                refusals.append(error)
        raise refusals[0]

    def keys(self) -> KeySet:
        """Return the provider's keys for signatures. They are never cached, so a rotation has effect at once."""
        listed = self._http.request(self.endpoint("jwks_uri")).get("keys")
        keys = []
        for entry in listed if isinstance(listed, list) else ():
            if isinstance(entry, dict) and entry.get("kty") in ("RSA", "EC") and entry.get("use", "sig") == "sig":
                try:
                    keys.append(import_key(entry))
                except JoseError, ValueError, TypeError, LookupError:
                    # One key of an unknown kind must not make the others useless (RFC 7517, section 5).
                    continue
        if not keys:
            raise ProviderUnavailable("the provider publishes no RSA or EC key; let it sign ID tokens with RS256")
        return KeySet(keys)

    def checked_claims(self, answer: Mapping[str, Any], nonce: str | None) -> dict[str, Any]:
        """Return the claims of the ID token in an answer of the token endpoint. Raises LoginRefused."""
        text, config = answer.get("id_token"), self.config
        if not isinstance(text, str):
            raise LoginRefused("bad-token", "the provider sent no ID token; does the client allow the scope openid?")
        keys = self.keys()
        options: dict[str, Any] = {
            "iss": {"essential": True, "value": config.issuer},
            "aud": {"essential": True, "value": config.client_id},
            "sub": {"essential": True},
        }
        expected = {"nonce": nonce, "client_id": config.client_id, "access_token": answer.get("access_token")}
        try:
            # Providers add headers of their own.
            token = jwt.decode(text, keys, registry=_Registry(algorithms=ALGORITHMS, strict_check_header=False))
            claims = CodeIDToken(token.claims, token.header, options, expected)
            claims.validate(int(self._clock.time()), LEEWAY)
        except (JoseError, AuthlibBaseError, ValueError, TypeError) as error:
            raise LoginRefused("bad-token", f"the provider's ID token is invalid: {printable(str(error))}") from None
        return dict(claims)

    def user_info(self, answer: Mapping[str, Any], subject: str) -> Mapping[str, Any]:
        """Return the claims that the provider has about this subject outside of the ID token; {} if it offers none."""
        token = answer.get("access_token")
        if not isinstance(token, str) or not self.metadata().get("userinfo_endpoint"):
            return {}
        claims = self._http.request(self.endpoint("userinfo_endpoint"), {"Authorization": f"Bearer {token}"})
        return claims if claims.get("sub") == subject else {}


@dataclass(frozen=True, slots=True, repr=False)
class _Credentials:
    """What to add to one request. It never has the secret in both the header and the body (RFC 6749, section 2.3)."""

    headers: Mapping[str, str]
    form: Mapping[str, str]


def _credentials_to_try(
    client_id: str, secret: str, methods: object, *, begins_device_flow: bool
) -> list[_Credentials]:
    """Return the ways to send a client's id and secret: at least one, the best first.

    A provider may allow only one of them for a client, and its discovery document does not say which. `methods` is
    its token_endpoint_auth_methods_supported.
    """
    named = {"client_id": client_id}
    if not secret:
        return [_Credentials({}, named)]
    offered = methods if isinstance(methods, list) else ["client_secret_basic"]
    in_form = _Credentials({}, named | {"client_secret": secret})
    if "client_secret_basic" not in offered:
        return [in_form]
    # The standard escapes both parts, but not every provider decodes them.
    pairs = dict.fromkeys([f"{quote(client_id, safe='')}:{quote(secret, safe='')}", f"{client_id}:{secret}"])
    in_header = [_Credentials(_basic(pair), named if begins_device_flow else {}) for pair in pairs]
    if "client_secret_post" not in offered:
        return in_header
    # There Dex ignores the header, and misses the secret only after the person has logged in.
    return [in_form, *in_header] if begins_device_flow else [*in_header, in_form]


def _basic(pair: str) -> dict[str, str]:
    return {"Authorization": f"Basic {base64.b64encode(pair.encode()).decode()}"}
