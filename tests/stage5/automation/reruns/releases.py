"""The steps of releases, with an approval or with a rollback."""

from typing import Any

from tests.stage5.automation.reruns.conftest import Pipelines

WITH_ROLLBACK: dict[str, dict[str, Any]] = {
    "build": {},
    "deploy": {"needs": ["build"]},
    "verify": {"needs": ["deploy"]},
    "rollback": {"when": "failure", "undoes": "deploy", "needs": ["verify"]},
}
RELEASE: dict[str, dict[str, Any]] = {
    "build": {},
    "migrate": {"needs": ["build"], "approval": True},
    "deploy": {"needs": ["migrate"]},
}
FIXED = {"deploy": {"needs": ["migrate"], "content": "./fixed"}}


def failed_release(office: Pipelines, steps: dict[str, dict[str, Any]] = RELEASE, failing: str = "deploy") -> str:
    """Return a run that Bob has approved, and that has then failed."""
    run = office.ended(steps)
    office.post("bob", f"tasks/{run}/approve")
    office.play(run, failing)
    return run
