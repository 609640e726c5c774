"""Receivers that are kept in a secret.

The secret has the URL together with its headers and signing keys. So only admins decide which host gets those.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field

from common.features.notifications.receivers import check_notify, list_receivers, secret_of
from stage5_ops.automation.notifications.delivery.signing import PREFIX, parse_secrets

Reveal = Callable[..., Mapping[str, str]]
"""Returns the values of secrets, given their names, a job and perhaps a `project`; see Vault.receivers."""
FORM = "write its URL in the first line, and headers or a signing key in further lines"


@dataclass(frozen=True, slots=True)
class Receiver:
    """Where one notification goes. Without `signing_keys` or a `project`, those of DTS_NOTIFY_SECRET sign it."""

    url: str = field(repr=False)
    headers: Mapping[str, str] = field(default_factory=dict, repr=False)
    signing_keys: Sequence[bytes] = field(default=(), repr=False)
    project: str = ""


def parse_receiver(value: str) -> Receiver:
    """Read the value of a secret. Raises ValueError, whose text has no part of it."""
    url, *more = [line.strip() for line in value.splitlines() if line.strip()] or [""]
    try:
        check_notify(url)
    except ValueError:
        raise ValueError(f"its first line is not a URL for notifications; {FORM}") from None
    try:
        keys = parse_secrets(" ".join(line for line in more if line.startswith(PREFIX)))
        headers = [line for line in more if not line.startswith(PREFIX)]
        receivers = list_receivers(check_notify({"url": url, "headers": headers or None}))
    except ValueError:
        raise ValueError(
            f"after a webhook's URL, each line must be a header like 'Authorization: Bearer abc', or a key {PREFIX}…"
        ) from None
    if len(receivers) > 1 or secret_of(url):
        raise ValueError(f"it must have exactly one receiver; {FORM}")
    return Receiver(url, receivers[0].get("headers", {}), keys)
