"""`dts notify`: the same by a store and by an API."""

import json
from pathlib import Path

import pytest

from dts_tools.output.exit_codes import ExitCode
from stage5_ops.automation.notifications.store import NotificationStore
from tests.tools.cli.conftest import Dts

pytestmark = pytest.mark.long


@pytest.fixture(autouse=True)
def _client_waits_on_the_stepped_clock(dts: Dts) -> None:
    if dts.asked:
        dts.asked.http.clock = dts.clock


def test_a_receiver_is_tested(dts: Dts) -> None:
    store = NotificationStore(dts.place.store)

    def answers(state: str, why: str = "") -> None:
        (taken,) = store.deliver(1, 60, "manager-1")
        store.delivered(taken["id"], state, "manager-1", why)

    dts.clock.acts.append(lambda: answers("sent"))
    tested = dts("notify", "test", "https://example.com/hook")
    assert (tested.exit_code, tested.stderr) == (ExitCode.OK, "https://example.com/… accepted the test.\n")
    dts.clock.acts.append(lambda: answers("failed", "it answered 500"))
    refused = dts("notify", "test", "https://example.com/hook")
    assert refused.exit_code == ExitCode.FAILED
    assert "it answered 500" in refused.stderr
    rows = [line.split("\t")[1:] for line in dts("notify", "list").stdout.splitlines()]
    assert [row[3] for row in rows] == ["failed", "sent"]
    (failed,) = json.loads(dts("notify", "list", "--failed", "--json").stdout)["notifications"]
    assert failed["error"] == "it answered 500"


def test_without_a_task_manager_a_test_says_so(dts: Dts) -> None:
    alone = dts("notify", "test", "https://example.com/hook")
    assert alone.exit_code == ExitCode.UNREACHABLE
    assert "stage 4 or 5" in alone.stderr
    wrong = dts("notify", "test", "example.com")
    assert (wrong.exit_code, wrong.stdout) == (ExitCode.USAGE, "")


def test_a_task_is_submitted_with_a_receiver(dts: Dts) -> None:
    assert dts("submit", "true", "--task-id", "t1", "--notify", "mailto:ops@example.com").exit_code == ExitCode.OK
    assert json.loads(dts("get", "t1", "--json").stdout)["notify"] == {"url": "mailto:ops@example.com"}


def test_a_test_sends_a_header_from_a_file_and_shows_the_answer(dts: Dts, tmp_path: Path) -> None:
    store = NotificationStore(dts.place.store)

    def refuses() -> None:
        (taken,) = store.deliver(1, 60, "manager-1")
        assert json.loads(taken["headers"]) == {"Authorization": "Bearer hunter2"}
        store.delivered(taken["id"], "failed", "manager-1", "it answered 401", answer="401 expired")

    (tmp_path / "header").write_bytes(b"\xef\xbb\xbfAuthorization: Bearer hunter2\r\n")
    dts.clock.acts.append(refuses)
    tested = dts("notify", "test", "https://example.com/hook", "--header", f"@{tmp_path / 'header'}")
    assert (tested.exit_code, tested.stderr.splitlines()[-1]) == (ExitCode.FAILED, "Its answer: 401 expired")
    wrong = dts("notify", "test", "https://example.com/hook", "--header", "Bearer hunter2")
    assert wrong.exit_code == ExitCode.USAGE
    assert "hunter2" not in wrong.stderr


def test_options_name_several_receivers_their_events_and_a_header(dts: Dts) -> None:
    options = ["--notify", "mailto:ops@example.com", "--notify", "https://example.com/hook"]
    options += ["--notify-on", "succeeded", "--notify-header", "X-Key: hunter2"]
    assert dts("submit", "true", "--task-id", "t1", *options).exit_code == ExitCode.OK
    for _ in range(2):
        assert dts("schedule", "add", "s1", "--every", "1h", "true", *options).exit_code == ExitCode.OK
    for command in (["get", "t1"], ["schedule", "show", "s1"]):
        assert json.loads(dts(*command, "--json").stdout)["notify"] == [
            {"url": "mailto:ops@example.com", "on": ["succeeded"]},
            {"url": "https://example.com/hook", "on": ["succeeded"], "headers": {"X-Key": "***"}},
        ]
    assert dts("submit", "true", "--notify-on", "succeeded").exit_code == ExitCode.USAGE


def test_an_empty_list_says_whether_its_filter_is_the_reason(dts: Dts, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stage5_ops.automation.notifications.commands.on_terminal", lambda: True)
    assert dts("notify", "list").stderr.startswith("No notifications.")
    assert dts("notify", "list", "--failed").stderr == "No notification has failed.\n"
