"""Notifications by the light client."""

from dts_client import Client
from tests.client.backend import ApiBackend


def test_a_program_tests_a_receiver_and_lists_what_was_sent(backend: ApiBackend) -> None:
    with Client(backend.url) as dts:
        assert dts.test_notification("https://example.com/hook", timeout=0)["state"] == "waiting"
        assert [one["event"] for one in dts.notifications()] == ["test"]
        dts.submit("true", task_id="t1", notify={"url": "https://example.com/hook"})
        assert dts.task("t1").spec.notify == {"url": "https://example.com/hook"}
