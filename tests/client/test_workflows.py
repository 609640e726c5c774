"""Workflows by the light client."""

import pytest

from dts_client import Client, Refused
from tests.client.backend import ApiBackend
from tests.support.web import http_request

pytestmark = pytest.mark.long

TASKS = {"build": {"content": "make"}, "test": {"content": "make test", "needs": ["build"]}}


def test_a_program_submits_waits_for_cancels_and_repeats_workflows(backend: ApiBackend) -> None:
    with Client(backend.url) as dts:
        assert dts.submit_workflow(TASKS, "release") == dts.submit_workflow(TASKS, "release") == "release"
        assert [one["workflowId"] for one in dts.workflows()] == ["release"]
        assert dts.wait_for_workflow("release", timeout=0)["status"] == "PENDING"
        backend.ended(backend.running("release.build"))
        backend.store.promote("judge")
        assert dts.cancel_workflow("release")["counts"] == {"SUCCESS": 1, "CANCELLED": 1}
        dts.retry_workflow("release")
        backend.store.promote("judge")
        backend.ended(backend.running("release.test"))
        assert dts.wait_for_workflow("release")["status"] == "SUCCESS"
        assert dts.repeat_workflow("release") == "release-2"
        assert dts.workflow("none") is None
        with pytest.raises(Refused, match="did you mean 'build'"):
            dts.submit_workflow({**TASKS, "more": {"content": "x", "needs": ["biuld"]}})


def test_waiting_cancelling_and_retrying_never_read_all_tasks_of_a_large_workflow(
    backend: ApiBackend, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("stage4_api.api.more_routes.workflows.MAX_TASKS", 1)
    monkeypatch.setattr("dts_client.workflows.LARGE", 1)
    monkeypatch.delattr("stage4_api.api.more_routes.workflows._read_with_tasks")
    with Client(backend.url) as dts:
        dts.submit_workflow(TASKS, "w")
        for answer in (dts.cancel_workflow("w"), dts.wait_for_workflow("w")):
            assert (answer["tasks"], answer["counts"]) == ([], {"CANCELLED": 2})
        dts.retry_workflow("w")


def test_polls_leave_out_the_tasks_but_the_result_has_them(backend: ApiBackend) -> None:
    with Client(backend.url) as dts:
        dts.submit_workflow(TASKS, "w")
        polled = http_request("GET", f"{backend.url}/api/v1/workflows/w", headers={"Prefer": "return=minimal"})
        assert (polled.json()["tasks"], polled.json()["counts"]) == ([], {"PENDING": 2})
        assert len(dts.wait_for_workflow("w", timeout=0)["tasks"]) == 2
