"""The API with jobs in this process, on a real Redis."""

from typing import Any

import pytest
from redis import Redis

from common.features.upgrades.versions import FEATURES, STAGE_5_FEATURES
from tests.stage4.api.conftest import ApiBackend, ApiClient, api, make_api

__all__ = ["api", "make_api"]

REPORT: dict[str, Any] = {
    "description": "Sales of one day",
    "params": {"day": {"type": "date"}, "region": {"type": "choice", "choices": ["eu", "us"], "default": "eu"}},
    "task": {"content": './report --day "$PARAM_DAY"'},
}
RELEASE: dict[str, Any] = {
    "params": {"version": {"type": "text", "default": "1"}},
    "workflow": {"tasks": {"build": {"content": "make"}, "ship": {"content": "ship", "needs": ["build"]}}},
}
DAY = {"day": "2027-01-03"}


@pytest.fixture
def backend(redis: Redis) -> ApiBackend:
    found = ApiBackend(redis)
    found.store.announce("scheduler s1", [*STAGE_5_FEATURES, *FEATURES], 600)
    return found


def put(api: ApiClient, job_id: str, job: dict[str, Any]) -> dict[str, Any]:
    """Write a job, and return the answer."""
    answer = api("PUT", f"/api/v1/jobs/{job_id}", job)
    assert answer.status in (200, 201), answer
    return dict(answer.json)


def start(api: ApiClient, job_id: str, params: dict[str, Any] | None = None) -> str:
    """Start a run, and return the id of its task or workflow."""
    answer = api("POST", f"/api/v1/jobs/{job_id}/runs", {"params": params or {}})
    assert answer.status == 201, answer
    return str(answer.json.get("taskId") or answer.json["workflowId"])
