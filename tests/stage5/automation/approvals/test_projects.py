"""Requests for approval belong to the project of their run."""

import pytest

from stage5_ops.automation.approvals import requests
from stage5_ops.automation.approvals.operations import StoreApprovals
from tests.stage5.automation.approvals.conftest import BOB, DEPLOY, Store
from tests.stage5.projects import add_projects, member


@pytest.fixture
def runs(store: Store) -> dict[str, str]:
    """In each project, a run waits for an admin."""
    add_projects(store.store, "billing", "shop")
    job = DEPLOY | {"approval": {"role": "admin"}}
    return {project: store.start(store.put(f"{project}-a", **job)) for project in ("shop", "default", "billing")}


def test_foreign_requests_are_not_listed_and_hide_no_own(
    store: Store, runs: dict[str, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(requests, "MOST_WAITING", 1)
    for project, run in runs.items():
        page = StoreApprovals.on(member(store.service, **{project: "viewer"})).approvals(1)
        assert ([request["taskId"] for request in page["approvals"]], page["total"], page["cursor"]) == ([run], 1, "")


def test_an_admin_of_one_project_is_none_in_another(store: Store, runs: dict[str, str]) -> None:
    store.start("deploy")
    bob = StoreApprovals.on(member(store.service, billing="admin", shop="operator", default="viewer"))
    listed = bob.approvals(10, "", BOB, admin=True)["approvals"]
    assert (len(listed), [request["jobId"] for request in listed if not request["refusal"]]) == (4, ["billing-a"])
    assert bob.approve_task(runs["shop"], BOB, admin=True)["refusal"]["code"] == "FORBIDDEN"
    assert bob.approve_task(runs["billing"], BOB, admin=True)["answer"] == "OK"


def test_a_foreign_request_is_like_a_missing_one(store: Store, runs: dict[str, str]) -> None:
    bob = StoreApprovals.on(member(store.service, billing="admin"))
    assert bob.approval(runs["shop"]) == bob.reject_task(runs["shop"], BOB, admin=True) == bob.approval("none")
    assert store.state(runs["shop"]) == "PENDING waiting"
