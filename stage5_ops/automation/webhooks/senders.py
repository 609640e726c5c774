"""Recognizes the sender of a request by its headers, in a task-api."""

import re
from base64 import b64decode
from collections.abc import Callable
from dataclasses import dataclass, replace

from dts_client.webhooks import BITBUCKET, GITEE, GITHUB, GITLAB, STANDARD, STRICT, TOKEN
from stage5_ops.automation.webhooks.delivery import HMAC, MAX_HEADER, NO_TLS, PING, UNSIGNED, Delivery, token_proof

HMAC_HEADERS = ("X-Gogs-Signature", "X-Grafana-Alerting-Signature", "Sentry-Hook-Signature", "Linear-Signature")
"""They have GitHub's signature, without its prefix."""
_PASSWORD = re.compile(rb'"password"\s*:\s*"(?:[^"\\]++|\\.)*+"')


@dataclass(frozen=True, slots=True)
class _Request:
    header: Callable[[str, str], str]
    confidential: bool

    def read(self, name: str) -> str:
        return self.header(name, "")[:MAX_HEADER].replace("\n", " ")

    def sent(self, name: str) -> bytes:
        # WSGI decodes headers as Latin-1, so this gives the bytes that were sent.
        return self.header(name, "").encode("latin-1", "replace")

    def with_token(self, sender: str, token: bytes, body: bytes) -> Delivery:
        key = self.read("Idempotency-Key")
        return Delivery(sender, body, token_proof(token, body), exposed=not self.confidential, key=key)


def read_delivery(header: Callable[[str, str], str], body: bytes, *, confidential: bool) -> Delivery:
    """Read a request. `header` returns a header, or its second argument."""
    request = _Request(header, confidential)
    delivery = _by_sender(request, body)
    return replace(delivery, event=PING) if _is_test_of_bitbucket(request, delivery) else delivery


def _is_test_of_bitbucket(request: _Request, delivery: Delivery) -> bool:
    """Bitbucket Server's test may have a signature, a password, or neither."""
    return request.read("X-Event-Key") == "diagnostics:ping" and delivery.sender in (BITBUCKET, GITHUB, TOKEN, UNSIGNED)


def _by_sender(request: _Request, body: bytes) -> Delivery:
    read, gitlab = request.read, request.sent("X-Gitlab-Token")
    suspends = bool(gitlab or read("X-Gitlab-Event")) and read("Prefer") != STRICT
    if signed := _standard(read, "webhook", body):
        if gitlab:
            proof = token_proof(gitlab, body) if request.confidential else NO_TLS
            signed = replace(signed, second_proof=proof, key=read("Idempotency-Key"))
        return replace(signed, suspends=suspends)
    if signature := read("X-Hub-Signature-256"):
        event = read("X-GitHub-Event") or read("X-Event-Key")
        return Delivery(GITHUB, body, signature, read("X-GitHub-Delivery"), event=event)
    if gitlab:
        delivery = request.with_token(GITLAB, gitlab, body)
        return replace(delivery, delivery_id=read("X-Gitlab-Event-UUID"), suspends=suspends)
    if signed := _standard(read, "svix", body) or _signed_like_github(read, body):
        return signed
    if token := request.sent("X-Gitee-Token"):
        # Gitee repeats the secret in the body.
        delivery = request.with_token(GITEE, token, _PASSWORD.sub(b'"password":""', body))
        event = PING if read("X-Gitee-Ping") == "true" else ""
        return replace(delivery, timestamp=read("X-Gitee-Timestamp"), event=event, key="")
    # Last, because beside a signature this header is meant for a proxy.
    token = _token_in(request.sent("Authorization"))
    return request.with_token(TOKEN, token, body) if token else Delivery(UNSIGNED, b"")


def _standard(read: Callable[[str], str], prefix: str, body: bytes) -> Delivery | None:
    signature = read(f"{prefix}-signature")
    return Delivery(STANDARD, body, signature, read(f"{prefix}-id"), read(f"{prefix}-timestamp")) if signature else None


def _signed_like_github(read: Callable[[str], str], body: bytes) -> Delivery | None:
    if (signature := read("X-Hub-Signature")).startswith("sha256="):
        delivery_id = read("X-Request-UUID") or read("X-Request-Id")
        return Delivery(BITBUCKET, body, signature, delivery_id, event=read("X-Event-Key"))
    if signature := next(filter(None, map(read, HMAC_HEADERS)), ""):
        return Delivery(HMAC, body, f"sha256={signature}", event=read("X-Gogs-Event") or read("Sentry-Hook-Resource"))
    return None


def _token_in(authorization: bytes) -> bytes:
    """Return a bearer token, or the password of basic authentication; empty for anything else."""
    scheme, _, value = authorization.partition(b" ")
    if scheme.lower() == b"basic":
        try:
            return b64decode(value.strip(), validate=True).partition(b":")[2]
        except ValueError:
            return b""
    return value.strip() if scheme.lower() == b"bearer" else b""
