"""A task-manager with a key, its API, and a job `build` with a hook."""

import hmac
import json
from typing import Any

import pytest

from common.features.audit.entry import AuditQuery
from stage5_ops.automation.webhooks import routes
from tests.stage4.api.conftest import ApiClient, ApiResponse, MakeApi, make_api
from tests.stage5.access.secrets.conftest import Manager, backend
from tests.stage5.automation.jobs.conftest import put

__all__ = ["backend", "make_api"]

SECRET = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
"""All three senders can use it. It is the secret of the test vector of Standard Webhooks."""
PUSH = {"ref": "refs/heads/main", "after": "4f2a9c1"}
HOOK = {"secret": "build-hook", "params": {"commit": "/after"}, "only": {"/ref": "refs/heads/main"}}
BUILD: dict[str, Any] = {"params": {"commit": {"pattern": "[0-9a-f]+"}}, "task": {"content": "make"}, "hook": HOOK}


@pytest.fixture(autouse=True)
def _refusals_are_quick(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(routes, "REFUSAL_TAKES", 0.0)


@pytest.fixture
def api(make_api: MakeApi, backend: Manager) -> ApiClient:
    backend.put("build-hook", SECRET, jobs=["build"])
    found = make_api()
    put(found, "build", BUILD)
    return found


def github(body: bytes, event: str = "push", secret: str = SECRET) -> dict[str, str]:
    """Return GitHub's headers."""
    signature = hmac.new(secret.encode(), body, "sha256").hexdigest()
    return {"X-Hub-Signature-256": f"sha256={signature}", "X-GitHub-Event": event, "X-GitHub-Delivery": "first"}


def post(api: ApiClient, body: Any, headers: dict[str, str], job: str = "build") -> ApiResponse:
    return api("POST", f"/api/v1/hooks/{job}", body, headers)


def push(
    api: ApiClient, body: Any = PUSH, event: str = "push", secret: str = SECRET, job: str = "build"
) -> ApiResponse:
    """Deliver as GitHub does."""
    raw = body if isinstance(body, bytes) else json.dumps(body).encode()
    return post(api, raw, github(raw, event, secret), job)


def change(api: ApiClient, **hook: Any) -> None:
    """Change fields of the hook."""
    put(api, "build", BUILD | {"hook": HOOK | hook})


def deliveries(api: ApiClient) -> list[dict[str, Any]]:
    return list(api("GET", "/api/v1/jobs/build/deliveries").json["deliveries"])


def runs(api: ApiClient) -> list[dict[str, Any]]:
    return list(api("GET", "/api/v1/jobs/build/runs").json["runs"])


def audited(backend: Manager, verb: str) -> list[dict[str, Any]]:
    return backend.store.audit_page(AuditQuery(verb=verb), 1000)[0]
