"""Internal. The ways to send a client's id and secret.

A provider may allow only one of them for a client, and its discovery document does not say which.
"""

import base64
from collections.abc import Mapping
from dataclasses import dataclass
from urllib.parse import quote


@dataclass(frozen=True, slots=True, repr=False)
class Credentials:
    """What to add to one request. It never has the secret in both places (RFC 6749, section 2.3)."""

    headers: Mapping[str, str]
    form: Mapping[str, str]


def credentials_to_try(client_id: str, secret: str, methods: object, *, begins_device_flow: bool) -> list[Credentials]:
    """Return at least one way, the best first. `methods` is the provider's token_endpoint_auth_methods_supported."""
    named = {"client_id": client_id}
    if not secret:
        return [Credentials({}, named)]
    offered = methods if isinstance(methods, list) else ["client_secret_basic"]
    in_form = Credentials({}, named | {"client_secret": secret})
    if "client_secret_basic" not in offered:
        return [in_form]
    # The standard escapes both parts, but not every provider decodes them.
    pairs = dict.fromkeys([f"{quote(client_id, safe='')}:{quote(secret, safe='')}", f"{client_id}:{secret}"])
    in_header = [Credentials(_basic(pair), named if begins_device_flow else {}) for pair in pairs]
    if "client_secret_post" not in offered:
        return in_header
    # There Dex ignores the header, and misses the secret only after the person has logged in.
    return [in_form, *in_header] if begins_device_flow else [*in_header, in_form]


def _basic(pair: str) -> dict[str, str]:
    return {"Authorization": f"Basic {base64.b64encode(pair.encode()).decode()}"}
