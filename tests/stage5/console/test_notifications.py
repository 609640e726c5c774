"""Notifications in the console."""

import pytest

from stage5_ops.automation.notifications.keys import NotificationKeys
from tests.stage5.console.conftest import Browser, ConsoleBackend

pytestmark = pytest.mark.long


def test_a_test_is_sent_and_shown(backend: ConsoleBackend, browser: Browser) -> None:
    assert "No notifications" in browser.get("/notifications").text
    browser.post("/notifications/test", url="https://example.com/hook")
    response = browser.get("/notifications").text
    assert "The test is being sent" in response
    assert "https://example.com/…" in response
    assert "Waiting" in response
    browser.post("/notifications/test", url="gopher://x")
    assert "No test was sent" in browser.get("/notifications").text
    assert len(backend.service.notifications(10)[0]) == 1


def test_a_test_can_have_a_header_that_no_page_shows(backend: ConsoleBackend, browser: Browser) -> None:
    for header, message in (("Authorization: Bearer s3cret", "is being sent"), ("s3cret", "No test was sent")):
        response = browser.followed(browser.post("/notifications/test", url="https://example.com/hook", header=header))
        assert message in response.text
        assert "s3cret" not in response.text
    ((sent,), _) = backend.service.notifications(10)
    assert "Bearer s3cret" in str(
        backend.redis.hgetall(NotificationKeys(backend.keys).notification(sent["notificationId"]))
    )
