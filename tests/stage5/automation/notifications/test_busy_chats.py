"""A message waits after every error of a chat, unless that is known to be about its content."""

import json

import pytest

from tests.stage5.automation.notifications.conftest import NotificationHarness
from tests.stage5.automation.notifications.receiver import WebhookReceiver

pytestmark = pytest.mark.long

STEP = 30
"""Seconds between two looks at the queues."""


def answer_with(receiver: WebhookReceiver, form: str, code: int | str, status: int = 200) -> None:
    fields = {"code": code, "msg": "a reason"} if form == "feishu" else {"errcode": code, "errmsg": "a reason"}
    receiver.status, receiver.answer = status, json.dumps(fields).encode()


def let_pass(harness: NotificationHarness, minutes: int) -> None:
    for _ in range(minutes * 60 // STEP):
        harness.notifies(STEP)


def states(harness: NotificationHarness) -> list[str]:
    return [sent["state"] for sent in harness.sent()]


@pytest.mark.parametrize(
    ("form", "code", "status"),
    [
        ("dingtalk", 130101, 200),
        ("dingtalk", "410100", 200),
        ("dingtalk", 400102, 200),
        ("feishu", 9499, 200),
        ("feishu", 11232, 200),
        ("feishu", 11232, 400),
        ("feishu", 19006, 200),
        ("feishu", 777777, 400),
        ("dingtalk", 777777, 200),
        ("wecom", 777777, 200),
        ("wecom", 45009, 200),
        ("wecom", -1, 200),
    ],
)
def test_a_failure_and_its_recovery_survive_a_block_of_ten_minutes(
    harness: NotificationHarness, receiver: WebhookReceiver, form: str, code: int | str, status: int
) -> None:
    answer_with(receiver, form, code, status)
    harness.ends("payout", notify=f"{form}+{receiver.url}")
    harness.notifies()
    harness.ends("payout", well=True)
    let_pass(harness, minutes=10)
    assert states(harness) == ["waiting", "waiting"]

    answer_with(receiver, form, 0)
    receiver.got.clear()
    let_pass(harness, minutes=3)
    assert states(harness) == ["sent", "sent"]
    assert "task payout failed" in str(receiver.said[0])


@pytest.mark.parametrize(
    ("form", "answer", "first"),
    [
        ("dingtalk", {"status": 1111, "wait": 5, "source": "x5", "punish": "deny"}, "waiting"),
        ("dingtalk", {"errcode": 310000, "errmsg": "sign not match"}, "waiting"),
        ("dingtalk", {"errcode": 310000, "errmsg": "keywords not in content"}, "failed"),
        ("feishu", {"code": 9499, "msg": "too many request"}, "waiting"),
        ("feishu", {"code": 9499, "msg": "Bad Request"}, "failed"),
        ("wecom", {"errcode": 40058, "errmsg": "invalid param 'key'"}, "waiting"),
        ("wecom", {"errcode": 40058, "errmsg": "text.content exceed max length 2048"}, "failed"),
        ("telegram", {"ok": False, "description": "Bad Request: chat not found"}, "waiting"),
        ("telegram", {"ok": False, "description": "Bad Request: message is too long"}, "failed"),
    ],
)
def test_only_an_error_about_its_content_gives_a_message_up(
    harness: NotificationHarness, receiver: WebhookReceiver, form: str, answer: dict[str, object], first: str
) -> None:
    receiver.status, receiver.answer = 200, json.dumps(answer).encode()
    url = f"{form}+{receiver.url}&chat_id=1"
    harness.ends("import", notify=url)
    harness.notifies()
    harness.ends("payout", notify=url)
    let_pass(harness, minutes=5)
    assert states(harness) == [first, "waiting"]


def test_no_failure_of_an_outage_is_lost_in_a_block(harness: NotificationHarness, receiver: WebhookReceiver) -> None:
    answer_with(receiver, "dingtalk", 410100)
    for minute in range(10):
        harness.ends(f"import-{minute}", notify=f"dingtalk+{receiver.url}")
        let_pass(harness, minutes=1)

    answer_with(receiver, "dingtalk", 0)
    receiver.got.clear()
    # The second summary waits for five minutes.
    let_pass(harness, minutes=8)
    assert states(harness) == ["sent"] * 10
    assert [minute for minute in range(10) if f"import-{minute}" not in str(receiver.said)] == []


@pytest.mark.parametrize(("form", "code"), [("dingtalk", 430102), ("feishu", 230022)])
def test_a_banned_word_does_not_hold_up_the_other_messages(
    harness: NotificationHarness, receiver: WebhookReceiver, form: str, code: int
) -> None:
    answer_with(receiver, form, code)
    harness.ends("banned", notify=f"{form}+{receiver.url}")
    harness.notifies()
    harness.ends("payout", notify=f"{form}+{receiver.url}")
    let_pass(harness, minutes=5)
    assert states(harness) == ["failed", "waiting"]
    assert "task payout failed" in str(receiver.said[-1])

    answer_with(receiver, form, 0)
    let_pass(harness, minutes=1)
    assert states(harness) == ["failed", "sent"]
