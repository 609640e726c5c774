"""Webhooks that start jobs: send a signed delivery, and list the last ones. docs/webhooks.md explains them."""

import hmac
import time
import uuid
from base64 import b64decode, b64encode

from dts_client.errors import Rejected
from dts_client.http import Document, Http, encoded
from dts_client.jobs import PATH as JOBS
from dts_client.resources import item_path
from dts_client.secrets import check_confidential

PATH = "/api/v1/hooks"
GITHUB, GITLAB, STANDARD = "github", "gitlab", "standard"
BITBUCKET, GITEE, TOKEN = "bitbucket", "gitee", "token"
STRICT = "handling=strict"
"""With this in the header Prefer, an invalid value is an error also for GitLab's token."""
SHORTEST_KEY = 16
"""Bytes of a secret of Standard Webhooks."""


class Webhooks:
    """The requests of the REST API for the hooks of jobs; results are dicts as in its JSON. Thread-safe.

    Raises Refused, NotAllowed, Unavailable and Unanswered.
    """

    _http: Http

    def hook_deliveries(self, job_id: str) -> Document:
        """Return the last `deliveries` to a job's hook, newest first, and its `trouble`. Needs the role operator."""
        return self._http.ask("GET", f"{item_path(JOBS, job_id)}/deliveries")

    def send_hook(
        self, job_id: str, secret: str, body: Document | bytes | None = None, *, sender: str = GITHUB, event: str = ""
    ) -> Document:
        """Send a delivery as `sender` would, and return its `outcome` and `reason`.

        `sender` is "github", "gitlab", "bitbucket", "gitee", "standard", or "token" for a bearer token. `secret` is
        the value; no token of the API is needed. Without `body` it is a ping, which starts nothing. `event` is the
        header of GitHub or Bitbucket, by default a push; the others name the event in the body. Raises NotAllowed if
        the secret is wrong or there is no such hook.
        """
        if event and sender not in (GITHUB, BITBUCKET):
            raise Rejected("event: only GitHub and Bitbucket have a header for it; write `type` into the body")
        delivery_id = str(uuid.uuid4())
        if body is None:
            body, event = {"type": "ping", "id": delivery_id}, event or "ping"
        data = body if isinstance(body, bytes) else encoded(body)
        if sender == GITHUB:
            headers = {"X-Hub-Signature-256": github_signature(secret, data), "X-GitHub-Delivery": delivery_id}
            headers["X-GitHub-Event"] = _header("event", event or "push")
        elif sender == GITLAB:
            check_confidential(self._http)
            headers = {"X-Gitlab-Token": _header("secret", secret), "X-Gitlab-Event-UUID": delivery_id}
            headers["Prefer"] = STRICT
        elif sender == BITBUCKET:
            headers = {"X-Hub-Signature": github_signature(secret, data), "X-Request-UUID": delivery_id}
            headers["X-Event-Key"] = _header("event", event or "repo:push")
        elif sender in (GITEE, TOKEN):
            check_confidential(self._http)
            token = _header("secret", secret)
            headers = {"X-Gitee-Token": token} if sender == GITEE else {"Authorization": f"Bearer {token}"}
        elif sender == STANDARD:
            headers = {"webhook-id": delivery_id, "webhook-timestamp": str(int(time.time()))}
            headers["webhook-signature"] = standard_signature(secret, delivery_id, headers["webhook-timestamp"], data)
        else:
            raise Rejected(f"sender: takes {GITHUB}, {GITLAB}, {BITBUCKET}, {GITEE}, {TOKEN} or {STANDARD}")
        return self._http.ask("POST", item_path(PATH, job_id), data, headers=headers)


def github_signature(secret: str, body: bytes) -> str:
    """Return the header X-Hub-Signature-256."""
    return f"sha256={hmac.digest(secret.encode(), body, 'sha256').hex()}"


def standard_signature(secret: str, delivery_id: str, timestamp: str, body: bytes) -> str:
    """Return the header webhook-signature. Raises Rejected unless the secret is whsec_ and Base64."""
    text = secret.removeprefix("whsec_")
    try:
        key = b64decode(text + "=" * (-len(text) % 4), validate=True)
    except ValueError:
        key = b""
    if text == secret or len(key) < SHORTEST_KEY:
        raise Rejected(f"a secret of Standard Webhooks is whsec_ and at least {SHORTEST_KEY} bytes in Base64")
    return f"v1,{b64encode(hmac.digest(key, f'{delivery_id}.{timestamp}.'.encode() + body, 'sha256')).decode()}"


def _header(name: str, value: str) -> str:
    """Return a value in UTF-8. The HTTP library sends Latin-1, and its error for an invalid header would quote it."""
    if not value.isprintable():
        raise Rejected(f"{name}: must be one line of text, because it is sent in a header")
    return value.encode().decode("latin-1")
