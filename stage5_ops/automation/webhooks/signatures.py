"""Checks that a delivery comes from somebody who has the secret. Only task-managers have its value."""

import hmac
import re
from base64 import b64encode
from dataclasses import replace
from urllib.parse import quote_plus

from common.domain.errors import Rejected
from common.text.phrases import phrase
from dts_client.webhooks import BITBUCKET, GITEE, GITHUB, GITLAB, STANDARD, TOKEN, github_signature, standard_signature
from stage5_ops.automation.webhooks.delivery import HMAC, NO_TLS, Delivery, token_proof

TOLERANCE = 300
"""By how many seconds the timestamp of Standard Webhooks may differ from now."""
GITEE_TOLERANCE = 3600
"""The same for Gitee's signature, as its manual has it."""
_SIGN_THE_BODY, _SEND_A_TOKEN = (GITHUB, BITBUCKET, HMAC), (GITLAB, GITEE, TOKEN)


def why_incomplete(delivery: Delivery) -> str:
    """Return why no secret could make this delivery valid, or ''. It depends on no job, so anybody may learn it."""
    if delivery.sender not in (*_SIGN_THE_BODY, *_SEND_A_TOKEN, STANDARD):
        english = (
            "it has no signature or token that dts can check. If the secret is entered at the sender, dts does not "
            "know this sender: let it send `Authorization: Bearer SECRET`. `dts docs webhooks` lists the known senders"
        )
        return phrase("hook.unsigned", english)
    if delivery.exposed:
        english = (
            "its token is as good as the secret, and a connection on its way had no TLS. "
            "Use an https:// address, and change the secret"
        )
        return phrase("hook.exposed", english)
    if delivery.sender == STANDARD and not _has_standard_headers(delivery):
        english = "webhook-signature needs the headers webhook-id, without dots, and webhook-timestamp, in seconds"
        return phrase("hook.headers", english)
    return ""


def _has_standard_headers(delivery: Delivery) -> bool:
    # Dots separate id, timestamp and body in what is signed. With one in the id, they could be split in another way.
    is_printable_without_dots = re.fullmatch(r"[!-\-/-~]+", delivery.delivery_id)
    return bool(is_printable_without_dots and re.fullmatch("[0-9]{1,12}", delivery.timestamp))


def verified(delivery: Delivery, name: str, secret: str) -> Delivery | str:
    """Return why a complete delivery is not signed with the secret `name`; or the delivery, as far as it is proved.

    That has a `timestamp` only if it is signed, and a `key` only if the sender has shown the secret itself.
    """
    why = _why_not_signed(delivery, name, secret)
    if not why:
        if delivery.sender == STANDARD:
            return replace(delivery, key="")
        return replace(delivery, timestamp="")
    if delivery.sender in _SIGN_THE_BODY:
        # Gitea and Gogs sign only the JSON in their form. Only that is kept, so another encoding of it is a copy.
        unpacked = replace(delivery, body=delivery.content(), timestamp="")
        return _why_not_signed(unpacked, name, secret) or unpacked
    if proof := delivery.second_proof:
        second = replace(delivery, sender=GITLAB, signature=proof, second_proof="", exposed=proof == NO_TLS)
        return why_incomplete(second) or verified(second, name, secret)
    if delivery.sender == GITEE and _has_gitee_signature(delivery, name, secret):
        return delivery
    return why


def _has_gitee_signature(delivery: Delivery, name: str, secret: str) -> bool:
    """Return whether the delivery's token is the signature of its timestamp."""
    if not re.fullmatch("[0-9]{1,15}", delivery.timestamp):
        return False
    signed = f"{delivery.timestamp}\n{secret}".encode()
    token = b64encode(hmac.digest(secret.encode(), signed, "sha256")).decode()
    # Gitee's manual has it escaped for a URL, but its header does not.
    return any(not _why_not_signed(delivery, name, form) for form in (token, quote_plus(token)))


def _why_not_signed(delivery: Delivery, name: str, secret: str) -> str:
    """Compares in constant time."""
    given = [delivery.signature]
    if delivery.sender in _SEND_A_TOKEN:
        expected = token_proof(secret.encode(), delivery.body)
    elif delivery.sender in _SIGN_THE_BODY:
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
    if any(hmac.compare_digest(signature.encode(errors="replace"), expected.encode()) for signature in given):
        return ""
    if delivery.sender in _SEND_A_TOKEN:
        return phrase("hook.wrong-token", "the token is not the secret {}. Enter the same value at both ends", name)
    english = (
        "the signature does not match the secret {}. Enter the same value at both ends, "
        "and let no proxy change the body"
    )
    return phrase("hook.wrong-signature", english, name)


def why_not_now(delivery: Delivery, now: float) -> str:
    """Return why the timestamp of a verified delivery is refused, or ''."""
    if not delivery.timestamp:
        return ""
    if delivery.sender == GITEE:
        # Gitee counts in milliseconds.
        sent_at = int(delivery.timestamp) // 1000
        allowed = GITEE_TOLERANCE
    else:
        sent_at = int(delivery.timestamp)
        allowed = TOLERANCE
    apart = abs(int(now) - sent_at)
    if apart <= allowed:
        return ""
    english = (
        "its timestamp is {} s away from the server's time, and {} s are allowed. Check the clocks, and sign it again"
    )
    return phrase("hook.timestamp", english, apart, allowed)
