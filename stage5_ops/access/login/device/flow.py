"""The two steps of the device flow.

The API talks to the provider, so clients need neither the client secret nor a route to the provider. It stores nothing
between the steps, so any API can answer each of them.
"""

import base64
import hashlib
import secrets
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from stage5_ops.access.login.config import is_private_url
from stage5_ops.access.login.errors import ProviderRefused, ProviderUnavailable, printable

if TYPE_CHECKING:
    from stage5_ops.access.login.oidc.provider import Provider

ENDPOINT = "device_authorization_endpoint"
GRANT = "urn:ietf:params:oauth:grant-type:device_code"
WAITING = ("authorization_pending", "slow_down")
"""The provider's errors after which the client asks again."""


def is_supported(provider: Provider) -> bool:
    """Return whether the provider offers the device flow. Raises ProviderUnavailable."""
    return ENDPOINT in provider.metadata()


def begin(provider: Provider) -> dict[str, Any]:
    """Ask the provider for a code that a person can confirm. Raises the errors of `poll`."""
    # Keycloak can require PKCE here, too. Providers without it ignore the parameters.
    verifier = secrets.token_urlsafe(48)
    challenge = base64.urlsafe_b64encode(hashlib.sha256(verifier.encode()).digest()).rstrip(b"=").decode()
    form = {"scope": " ".join(provider.config.scopes), "code_challenge": challenge, "code_challenge_method": "S256"}
    answer = provider.for_devices().post(ENDPOINT, form)
    # Google names it verification_url.
    page = _address(answer, "verification_uri" if "verification_uri" in answer else "verification_url")
    return {
        "deviceCode": f"{verifier}.{_text(answer, 'device_code')}",
        "userCode": printable(_text(answer, "user_code")),
        "url": _address(answer, "verification_uri_complete") if answer.get("verification_uri_complete") else page,
        "expiresIn": _seconds(answer.get("expires_in"), 600),
        "interval": _seconds(answer.get("interval"), 5),
    }


def poll(provider: Provider, device_code: str) -> Mapping[str, Any] | str:
    """Return the provider's tokens if the person has confirmed the code, or else one of WAITING.

    Raises ProviderRefused, ProviderUnavailable and LoginRefused.
    """
    verifier, _, code = device_code.partition(".")
    form = {"grant_type": GRANT, "device_code": code, "code_verifier": verifier}
    try:
        return provider.for_devices().post("token_endpoint", form)
    except ProviderRefused as error:
        if error.code in WAITING:
            return error.code
        raise


def _text(answer: Mapping[str, Any], name: str) -> str:
    value = answer.get(name)
    if not isinstance(value, str) or not value:
        raise ProviderUnavailable(f"the provider's answer to the device flow has no {name}")
    return value


def _address(answer: Mapping[str, Any], name: str) -> str:
    url = _text(answer, name)
    # People type their password there.
    if not is_private_url(url.partition("#")[0]) or not url.isprintable():
        raise ProviderUnavailable(f"the provider's {name} {printable(url)!r} is not an address with HTTPS")
    return url


def _seconds(value: object, default: int) -> int:
    """Some providers send numbers as text."""
    text = str(value)
    return max(1, int(text)) if text.isdecimal() and len(text) < 7 else default
