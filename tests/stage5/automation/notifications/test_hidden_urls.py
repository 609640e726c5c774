"""Viewers see only the scheme and host of a receiver, and their copies can't replace its URL."""

import json
from typing import Any

import pytest

from common.domain.errors import InvalidSchedule, InvalidTask, InvalidWorkflow
from common.domain.task import Submission
from common.features.notifications.urls import hide_url, hide_urls, hide_urls_in
from common.features.schedules.schedule import Schedule
from common.features.workflows.workflow import Workflow
from tests.stage5.automation.notifications.conftest import NotificationHarness

pytestmark = pytest.mark.long

URL, HIDDEN = "https://chat.example.com/hooks/T0ken", "https://chat.example.com/***"


@pytest.mark.parametrize(
    ("url", "shown"),
    [
        (URL, HIDDEN),
        ("Telegram+HTTPS://[::1]:8443/botT0ken?chat_id=1", "Telegram+HTTPS://[::1]:8443/***"),
        ("https://chat.example.com?key=T0ken", HIDDEN),
        ("https://chat.example.com#T0ken", HIDDEN),
        ("https://chat.example.com/", "https://chat.example.com/"),
        ("mailto:ops@example.com", "mailto:ops@example.com"),
        ("secret:ops-chat", "secret:ops-chat"),
    ],
)
def test_the_scheme_and_the_host_stay_and_clients_can_read_the_rest(url: str, shown: str) -> None:
    assert hide_url(url) == shown
    assert Schedule.of({"every": "1d", "task": {"content": "true"}, "notify": shown}).notify == {"url": shown}


def test_receivers_are_hidden_at_any_depth_but_data_of_users_is_not_changed() -> None:
    def document(url: str) -> dict[str, Any]:
        task = {"notify": [{"url": url, "after": 2}], "env": {"notify": URL}, "returned": {"notify": {"url": URL}}}
        return {"schedules": [{"notify": {"url": url}, "workflow": {"tasks": {"env": task, "notify": task}}}]}

    assert hide_urls(document(URL)) == document(HIDDEN)


def test_a_dead_letter_shows_no_url_even_if_it_is_cut() -> None:
    letter = json.dumps({"notify": [URL, {"url": URL}]})

    assert hide_urls_in(letter) == letter.replace(URL, HIDDEN)
    assert "T0k" not in hide_urls_in(letter[:-5]) + hide_urls_in(letter.replace("/", r"\/"))


def test_a_copy_with_a_hidden_url_is_refused(harness: NotificationHarness) -> None:
    tasks = {"a": {"content": "true"}}
    with pytest.raises(InvalidTask, match="as viewers see it"):
        Submission.of(content="true", notify=HIDDEN)
    with pytest.raises(InvalidSchedule, match=r"workflow\.notify: .* as viewers see it"):
        harness.service.put_schedule(
            "s", Schedule.of({"every": "1d", "workflow": {"tasks": tasks, "notify": HIDDEN}}), "t"
        )
    with pytest.raises(InvalidWorkflow, match="as viewers see it"):
        harness.service.submit_workflow("w", Workflow.of({"tasks": tasks, "notify": HIDDEN}), "t")
