"""Checks that a delivery comes from somebody who has the secret. Only task-managers have its value. Internal."""

import hmac
import re

from common.domain.errors import Rejected
from common.domain.phrases import phrase
from dts_client.webhooks import GITHUB, GITLAB, STANDARD, github_signature, standard_signature
from stage5_ops.webhooks.delivery import Delivery, token_proof

TOLERANCE = 300
"""By how many seconds the timestamp of Standard Webhooks may differ from now."""


def why_incomplete(delivery: Delivery) -> str:
    """Return why no secret could make this delivery valid, or ''. It depends on no job, so anybody may learn it."""
    if delivery.sender not in (GITHUB, GITLAB, STANDARD):
        english = (
            "it has none of the headers X-Hub-Signature-256, X-Gitlab-Token and webhook-signature. "
            "Enter the secret in the sender's settings of this webhook"
        )
        return phrase("hook.unsigned", english)
    if delivery.exposed:
        english = (
            "X-Gitlab-Token is the secret itself, and a connection on its way had no TLS. "
            "Use an https:// address, and change the secret"
        )
        return phrase("hook.exposed", english)
    # Dots separate id, timestamp and body in what is signed. With one in the id, they could be split in another way.
    if delivery.sender == STANDARD and not (
        re.fullmatch(r"[!-\-/-~]+", delivery.delivery_id) and re.fullmatch("[0-9]{1,12}", delivery.timestamp)
    ):
        english = "webhook-signature needs the headers webhook-id, without dots, and webhook-timestamp, in seconds"
        return phrase("hook.headers", english)
    return ""


def why_not_signed(delivery: Delivery, name: str, secret: str) -> str:
    """Return why a complete delivery is not signed with the secret `name`, or ''. Compares in constant time."""
    given = [delivery.signature]
    if delivery.sender == GITLAB:
        expected = token_proof(secret.encode(), delivery.body)
    elif delivery.sender == GITHUB:
        expected = github_signature(secret, delivery.body)
    else:
        try:
            expected = standard_signature(secret, delivery.delivery_id, delivery.timestamp, delivery.body)
        except Rejected:
            english = (
                "Standard Webhooks need a secret like whsec_ and Base64, but {0} has another form. Store the sender's"
            )
            return phrase("hook.not-whsec", english, name)
        # While a sender changes its secret, it signs with the old and the new one.
        given = delivery.signature.split()
    if any(hmac.compare_digest(one.encode(errors="replace"), expected.encode()) for one in given):
        return ""
    if delivery.sender == GITLAB:
        return phrase("hook.wrong-token", "the token is not the secret {}. Enter the same value at both ends", name)
    english = (
        "the signature does not match the secret {}. Enter the same value at both ends, "
        "and let no proxy change the body"
    )
    return phrase("hook.wrong-signature", english, name)


def why_not_now(delivery: Delivery, now: float) -> str:
    """Return why the timestamp of a signed delivery is refused, or ''."""
    if delivery.sender != STANDARD or (apart := abs(int(now) - int(delivery.timestamp))) <= TOLERANCE:
        return ""
    english = (
        "its timestamp is {} s away from the server's time, and {} s are allowed. Check the clocks, and sign it again"
    )
    return phrase("hook.timestamp", english, apart, TOLERANCE)
