"""Several receivers and their headers, by the light client and the REST API."""

from dts_client import Client
from tests.client.backend import ApiBackend

HOOK = {"url": "https://example.com/hook", "headers": {"Authorization": "Bearer hunter2"}}
SHOWN = [{"url": "mailto:ops@example.com"}, HOOK | {"headers": {"Authorization": "***"}}]


def test_no_answer_has_the_value_of_a_header(backend: ApiBackend) -> None:
    notify = ["mailto:ops@example.com", HOOK]
    with Client(backend.url) as dts:
        dts.submit("true", task_id="t1", notify=notify)
        assert dts.task("t1").spec.notify == SHOWN
        tested = dts.test_notification("https://example.com/hook", timeout=0, headers={"X-Key": "hunter2"})
        assert tested["state"] == "waiting"
        assert "hunter2" not in str([tested, *dts.notifications()])
