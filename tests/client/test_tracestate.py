"""The tracestate of a program is stored with the tasks that it submits."""

import pytest

from dts_client import Client
from tests.client.backend import ApiBackend
from tests.client.test_audit import PARENT


@pytest.mark.parametrize(
    ("given", "stored"),
    [("dd=s:1, b=2", "dd=s:1,b=2"), ("Wrong,b=2", "b=2"), ("a=ä\n", ""), ("a=1," * 5000, "")],
    ids=["valid", "partly valid", "no header", "too long"],
)
def test_a_task_is_accepted_with_the_valid_part(
    backend: ApiBackend, monkeypatch: pytest.MonkeyPatch, given: str, stored: str
) -> None:
    monkeypatch.setenv("TRACEPARENT", PARENT)
    monkeypatch.setenv("TRACESTATE", given)
    with Client(backend.url) as dts:
        task = backend.store.get(dts.submit("true").task_id)
    assert (task.traceparent, task.tracestate) == (PARENT, stored)
