"""The audit log and traces by the light client."""

import pytest

from dts_client import Client
from tests.client.backend import ApiBackend

PARENT = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"


def test_a_program_reads_who_changed_what(backend: ApiBackend) -> None:
    with Client(backend.url) as dts:
        task = dts.submit("true")
        dts.cancel([task.task_id])
        assert [entry["verb"] for entry in dts.audit(about=task.task_id)] == ["task.cancel", "task.submit"]
        assert [entry["ids"] for entry in dts.audit("2026-01-01T00:00:00Z", verb="task.cancel")] == [[task.task_id]]


def test_tasks_belong_to_the_trace_of_the_program_that_submits_them(
    backend: ApiBackend, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("TRACEPARENT", PARENT)
    with Client(backend.url) as dts:
        assert dts.submit("true").traceparent == PARENT
