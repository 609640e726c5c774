"""Signs messages, so that receivers can check who sent them, and when.

Webhooks are signed as the Standard Webhooks specification says, and messages to robots as their chat services require.
"""

import hmac
from base64 import b64decode, b64encode
from collections.abc import Mapping, Sequence

PREFIX = "whsec_"
SHORTEST, LONGEST = 24, 64
"""How many bytes a secret has."""


def parse_secrets(text: str) -> list[bytes]:
    """Parse secrets with blanks between them, like whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw. Raises ValueError.

    Several are for a change of the secret: each signs, so that receivers can have the old or the new one.
    """
    found = []
    for word in text.split():
        try:
            secret = b64decode(word.removeprefix(PREFIX), validate=True)
        except ValueError:
            secret = b""
        if not SHORTEST <= len(secret) <= LONGEST:
            # The text itself is not shown: it is a secret.
            raise ValueError(f"a secret is {PREFIX} and {SHORTEST} to {LONGEST} bytes in base64")
        found.append(secret)
    return found


def signature_headers(secrets: Sequence[bytes], webhook_id: str, seconds: int, body: bytes) -> Mapping[str, str]:
    """Return the headers for a webhook that is sent at this time. Without secrets there is no signature."""
    headers = {"webhook-id": webhook_id, "webhook-timestamp": str(seconds)}
    content = f"{webhook_id}.{seconds}.".encode() + body
    signatures = [f"v1,{b64encode(hmac.digest(secret, content, 'sha256')).decode()}" for secret in secrets]
    return headers | ({"webhook-signature": " ".join(signatures)} if signatures else {})


def robot_signature(form: str, secret: str, now: float) -> dict[str, str]:
    """Return the fields that a robot of DingTalk or Feishu checks; none for other chats, or without its secret."""
    if not secret or form not in ("dingtalk", "feishu"):
        return {}
    # DingTalk signs the text with the secret and counts milliseconds. Feishu signs nothing, with the text as its key.
    at = str(int(1000 * now if form == "dingtalk" else now))
    text = f"{at}\n{secret}"
    key, message = (secret, text) if form == "dingtalk" else (text, "")
    signature = hmac.digest(key.encode(), message.encode(), "sha256")
    return {"timestamp": at, "sign": b64encode(signature).decode()}
