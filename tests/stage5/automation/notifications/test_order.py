"""The last message that a receiver gets is true."""

from collections.abc import Callable

import pytest

from common.domain.errors import Unanswered
from common.domain.status import Answer
from dts_tools.lab.until import until
from stage5_ops.automation.notifications import notifier
from stage5_ops.automation.notifications.notifier import HELD, SENDERS_PER_PROJECT
from stage5_ops.automation.notifications.services import ClaimRenewal, Notifications
from stage5_ops.automation.notifications.store import TRIED_FOR, NotificationStore, Outcome, notification
from stage5_ops.automation.notifications.streaks import webhook_body
from tests.stage5.automation.notifications.conftest import NotificationHarness
from tests.stage5.automation.notifications.receiver import WebhookReceiver, receiving
from tests.stage5.automation.notifications.test_rates import AT
from tests.stage5.automation.notifications.test_receivers import types

pytestmark = pytest.mark.long

FAILED, RECOVERED = "task.failed", "task.recovered"


@pytest.fixture
def store(harness: NotificationHarness, receiver: WebhookReceiver) -> NotificationStore:
    """A failure and its recovery wait for the receiver."""
    harness.ends("job", notify=receiver.url)
    harness.ends("job", well=True)
    harness.notices.step()
    return NotificationStore(harness.store)


def test_a_refused_message_is_not_overtaken_by_another_manager(
    harness: NotificationHarness, receiver: WebhookReceiver, store: NotificationStore
) -> None:
    receiver.status = 503
    harness.notifies()
    assert store.first_in_queues(9) == {harness.sent()[0]["id"]}
    receiver.status = 200
    harness.set()
    harness.notifies(1)
    harness.notifies(5)
    assert types(receiver) == [FAILED, FAILED, RECOVERED]
    harness.notifies()
    assert not store.any_work()
    assert harness.redis.keys("notifications:*") == ["notifications:all"]


def test_the_message_of_a_dead_manager_is_not_overtaken(
    harness: NotificationHarness, receiver: WebhookReceiver, store: NotificationStore
) -> None:
    store.deliver(1, HELD, "dies")
    harness.ends("other", notify=receiver.url)
    harness.notifies(HELD - 1)
    assert not receiver.got
    harness.notifies(1)
    assert types(receiver) == [FAILED, RECOVERED, FAILED]


def test_a_manager_that_wakes_up_does_not_release_the_queue(
    harness: NotificationHarness, store: NotificationStore
) -> None:
    (first,) = store.deliver(9, HELD, "freezes")
    harness.now += HELD
    assert store.deliver(9, HELD, "takes over")
    assert store.delivered(first["id"], "sent", "freezes", claim=first["claim"]) is Answer.SAME
    assert not store.deliver(9, HELD, "third")


def test_a_slow_sender_keeps_its_queue_until_it_seems_to_hang(
    harness: NotificationHarness, receiver: WebhookReceiver, store: NotificationStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    receiver.slow = True
    harness.begins_to_notify()
    until(lambda: receiver.got)
    renewal = ClaimRenewal(harness.notifier)
    for _ in range(3):
        renewal.step()
        harness.now += HELD - 1
        assert not store.deliver(9, HELD, "other")
    monkeypatch.setattr(notifier, "LONGEST_CLAIM", 0)
    renewal.step()
    harness.now += 1
    assert store.deliver(9, HELD, "other")
    receiver.goes_on.set()
    harness.notifier.close()


@pytest.mark.parametrize("state", ["sent", "waiting"])
def test_a_renewal_after_the_end_of_a_try_delays_nothing(store: NotificationStore, state: str) -> None:
    (first,) = store.deliver(9, HELD, "sender")
    store.delivered(first["id"], state, "sender", claim=first["claim"])
    assert store.renew_claim(first["id"], first["claim"], HELD, "sender") is Answer.SAME
    assert store.deliver(9, HELD, "other")
    assert store.renew_claim(first["id"], first["claim"], HELD, "sender") is Answer.SAME


@pytest.mark.usefixtures("store")
def test_a_short_outage_of_the_store_neither_repeats_a_message_nor_stops_the_queue(
    harness: NotificationHarness, receiver: WebhookReceiver, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as outage:

        def away(*_: object, **__: object) -> None:
            outage.undo()
            raise Unanswered("Redis is unavailable")

        outage.setattr(NotificationStore, "finish_and_take", away)
        harness.notifies()
    assert types(receiver) == [FAILED, RECOVERED]
    assert [sent["state"] for sent in harness.sent()] == ["sent", "sent"]


@pytest.mark.parametrize("end", [Notifications.close, Notifications.after_crash])
def test_a_sender_that_waits_for_the_store_ends_with_its_manager(
    harness: NotificationHarness,
    store: NotificationStore,
    monkeypatch: pytest.MonkeyPatch,
    end: Callable[[Notifications], None],
) -> None:
    def away(*_: object, **__: object) -> None:
        raise Unanswered("Redis is unavailable")

    monkeypatch.setattr(NotificationStore, "finish_and_take", away)
    service = Notifications(store, harness.notices, harness.notifier)
    service.step()
    (sender,) = harness.notifier._threads
    end(service)
    until(lambda: not sender.is_alive())


@pytest.mark.parametrize(("status", "waits"), [(503, [TRIED_FOR - 1]), (400, [200] * 5)])
def test_a_message_that_is_given_up_makes_way_and_never_comes_again(
    harness: NotificationHarness, receiver: WebhookReceiver, status: int, waits: list[float]
) -> None:
    receiver.status = status
    harness.ends("job", notify=receiver.url)
    harness.notices.step()
    harness.ends("job", well=True)
    for seconds in waits:
        harness.notifies(seconds)
    receiver.status = 200
    harness.notifies(3600)
    assert types(receiver) == [FAILED] * len(waits) + [RECOVERED] * 2
    assert [sent["state"] for sent in harness.sent()] == ["failed", "sent"]


@pytest.mark.parametrize("asked", [0, 3000])
def test_a_new_message_ends_a_long_wait_unless_the_receiver_asked_for_it(
    harness: NotificationHarness, receiver: WebhookReceiver, asked: int
) -> None:
    receiver.status, receiver.headers = 400, {"Retry-After": str(asked)}
    harness.ends("job", notify=receiver.url)
    for _ in range(6):
        harness.notifies(3600)
    receiver.status = 200
    harness.ends("job", well=True)
    harness.notifies(60)
    assert types(receiver)[6:] == ([] if asked else [FAILED, RECOVERED])


@pytest.mark.parametrize("is_default", [False, True])
def test_a_successful_test_frees_the_waiting_messages(
    harness: NotificationHarness, receiver: WebhookReceiver, is_default: bool
) -> None:
    harness.set(notify_url=receiver.url)
    receiver.status = 500
    harness.ends("job", notify=None if is_default else receiver.url)
    for _ in range(6):
        harness.notifies(3600)
    harness.tests(receiver.url)
    harness.notifies(60 * is_default)
    receiver.status = 200
    harness.tests(receiver.url)
    assert types(receiver)[6:] == ["test", "test", FAILED]


def test_a_receiver_that_hangs_does_not_delay_its_teams_other_one(
    harness: NotificationHarness, receiver: WebhookReceiver
) -> None:
    with receiving() as slow:
        slow.slow = True
        hanging = notification(slow.url, "a", webhook_body("task", "failed", AT, {}))
        NotificationStore(harness.store).notice(
            "", Outcome((), {f"0{n}": hanging for n in range(SENDERS_PER_PROJECT)}), "test"
        )
        harness.now += 1
        harness.ends("job", notify=receiver.url)
        harness.begins_to_notify()
        until(lambda: receiver.got and slow.got)
        assert len(slow.got) == 1
    harness.notifier.close()


def test_more_hanging_receivers_than_a_projects_share_delay_no_other(
    harness: NotificationHarness, receiver: WebhookReceiver, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(notifier, "SENDERS_PER_PROJECT", 2)
    with receiving() as slow:
        slow.slow = True
        for number in range(4):
            harness.ends(f"slow-{number}", notify=f"{slow.url}{number}")
        harness.begins_to_notify()
        harness.now += 1
        harness.ends("job", notify=receiver.url)
        harness.begins_to_notify()
        harness.begins_to_notify()
        until(lambda: receiver.got and len(slow.got) == 4)
    harness.notifier.close()


def test_only_a_projects_own_share_exceeds_the_limit_of_senders(
    harness: NotificationHarness, receiver: WebhookReceiver, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(notifier, "SENDERS_PER_PROJECT", 2)
    monkeypatch.setattr(notifier, "MAX_TOTAL_SENDERS", 3)
    receiver.slow = True
    for project in ("default", "shop"):
        body = webhook_body("task", "failed", AT, {"project": project})
        for number in range(5):
            new = {f"{project}-{number}": notification(f"{receiver.url}{number}", "a", body)}
            NotificationStore(harness.store).notice("", Outcome((), new), "test")
            harness.notifier.step()
    assert [sent.get("project") for sent in harness.sent() if "claim" in sent] == [None] * 3 + ["shop"] * 2
    receiver.goes_on.set()
    harness.notifier.close()


@pytest.mark.parametrize("event", ["test", "system.problem"])
def test_tests_and_problems_get_the_next_free_sender(
    harness: NotificationHarness, receiver: WebhookReceiver, store: NotificationStore, event: str
) -> None:
    harness.now += 1
    store.notice("", Outcome((), dict.fromkeys("ab", notification(receiver.url, "", {"type": event}))), "test")
    for expected in (event, event, FAILED):
        (taken,) = store.deliver(1, HELD, "sender")
        assert taken["event"] == expected
        store.delivered(taken["id"], "sent", "sender")


@pytest.mark.parametrize("due", ["due", "due:of:shop"])
def test_messages_that_are_in_no_queue_yet_are_sent_once_and_in_order(
    harness: NotificationHarness, receiver: WebhookReceiver, due: str
) -> None:
    redis, project = harness.redis, due.partition(":of:")[2]
    redis.sadd("notifications:projects", "shop")
    for number, (event, wait) in enumerate([("late", HELD), ("failed", 5), ("recovered", 0)]):
        fields = notification(receiver.url, "job", webhook_body("task", event, AT, {"project": project}))
        for name, value in {**fields, "id": event, "state": "waiting", "createdAt": f"{AT[:-2]}{number}Z"}.items():
            redis.hset(f"notification:{event}", name, value)
        redis.zadd(f"notifications:{due}", {event: (harness.now + wait) * 1000})
    harness.notifies()
    # An entry for a message that has its queue already changes nothing.
    redis.hset("notification:late", "state", "sent")
    redis.zadd(f"notifications:{due}", {"failed": harness.now * 1000})
    harness.notifies(HELD)
    harness.notifies()
    assert types(receiver) == [FAILED, RECOVERED]
    assert not NotificationStore(harness.store).any_work()


def test_the_retry_of_an_expired_task_recovers(harness: NotificationHarness, receiver: WebhookReceiver) -> None:
    harness.life.submit("job", notify=receiver.url, start_within=5)
    harness.now += 10
    assert not harness.store.claim("agent-1", "boot-1", 1)
    harness.ends("job", well=True)
    harness.notifies()
    assert types(receiver) == [FAILED, RECOVERED]


@pytest.mark.parametrize(
    ("form", "answer", "state"),
    [
        ("teams", b"1", "sent"),
        ("teams", b"", "sent"),
        (
            "teams",
            b"Webhook message delivery failed with error: Microsoft Teams endpoint returned HTTP error 429",
            "waiting",
        ),
        ("mattermost", b"ok", "sent"),
        ("mattermost", b"<!DOCTYPE html><title>Sign in</title>", "waiting"),
        ("slack", b'{"success": true}', "sent"),
        ("slack", b"<html>Sign in</html>", "waiting"),
    ],
)
def test_a_chat_can_fail_with_200(
    harness: NotificationHarness, receiver: WebhookReceiver, form: str, answer: bytes, state: str
) -> None:
    receiver.status, receiver.answer = 200, answer
    harness.ends("job", notify=f"{form}+{receiver.url}")
    harness.notifies()
    assert harness.sent()[0]["state"] == state
    assert "Sign in" not in harness.sent()[0]["error"]
