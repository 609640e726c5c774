"""People get the first messages of a bad night at once, and the others in summaries that name each job."""

from typing import Any

import pytest

from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.domain.result import success
from stage5_ops.automation.notifications.delivery.lines import message_lines
from stage5_ops.automation.notifications.delivery.summaries import summarize
from stage5_ops.automation.notifications.planner import NotificationPlanner
from stage5_ops.automation.notifications.streaks import webhook_body
from tests.stage5.automation.notifications.conftest import NotificationHarness
from tests.stage5.automation.notifications.receiver import WebhookReceiver
from tests.stage5.automation.notifications.servers import SmtpServer, serving
from tests.stage5.automation.notifications.test_failing_jobs import Site, broken
from tests.stage5.automation.notifications.test_rates import AT, Chat

pytestmark = pytest.mark.long

REFUSED: dict[str, Any] = {"error": "exit code 1", "lastLine": "connection refused"}
JOBS = [f"job-{number:02}" for number in range(40)]


@pytest.fixture
def chat(harness: NotificationHarness, receiver: WebhookReceiver) -> Chat:
    return Chat(harness, receiver, "wecom")


def fail_each_minute(chat: Chat) -> None:
    """The last two of these failures wait for a summary, each in one of the chat's two queues."""
    for job in JOBS[:8]:
        chat.add(run=f"{job}#1", **REFUSED)
        chat.passes(60, 60)


def test_a_night_and_its_repair_take_few_messages_and_none_waits_over_15_minutes(chat: Chat) -> None:
    failed_at = {}
    for job in JOBS:
        failed_at[job] = chat.harness.now
        chat.add(run=f"{job}#1", **REFUSED)
        chat.passes(180, 60)
    chat.passes(3600, 180)
    night = chat.texts()
    for job in JOBS:
        chat.add(event="recovered", run=f"{job}#1")
        chat.passes(15, 15)
    chat.passes(900, 60)
    repair = chat.texts()[len(night) :]

    assert (len(night), len(repair), chat.reported()) == (14, 8, 80)
    assert all(text.count("connection refused") == 1 for text in night)
    for job in JOBS:
        (sent_at,) = (at for at, text in zip(chat.times, night, strict=False) if job in text)
        assert sent_at - failed_at[job] <= (0 if job in JOBS[:5] else 900)
        assert job in "".join(repair)


def test_approvals_problems_and_tests_pass_a_summary_that_outlasts_a_restart(chat: Chat) -> None:
    fail_each_minute(chat)
    chat.add(2, event="approval")
    chat.add_problem()
    chat.harness.service.test_receiver("test", chat.url, {}, "ann")
    chat.passes(4)
    passed = "".join(chat.texts()[6:])
    assert all(text in passed for text in ("dts approve t0009", "dts approve t0010", "db is lost", "this is a test"))
    assert "failed" not in passed

    chat.harness.set(notify_url=chat.url)
    chat.harness.notifies(after=300)
    assert "failed: job-06 #1, job-07 #1" in chat.texts()[-1]
    assert not chat.store.any_work()


def test_a_summary_that_a_chat_would_cut_is_sent_in_parts(chat: Chat) -> None:
    fail_each_minute(chat)
    for job in JOBS:
        chat.add(run=f"{job}#2", jobTitle="每日对账" * 8, **REFUSED)
    chat.passes(240, 10)
    parts = chat.texts()[6:]
    assert 1 < len(parts) <= 4
    assert all(f"({job} #2)" in "".join(parts) for job in JOBS)
    assert chat.reported() == 48


def test_regular_successes_delay_no_failure(chat: Chat) -> None:
    for event in ["succeeded"] * 8 + ["failed"]:
        chat.add(event=event)
        chat.passes(60, 60)
    assert len(chat.texts()) == 9


def test_mail_gets_a_summary_and_a_webhook_each_event(harness: NotificationHarness, receiver: WebhookReceiver) -> None:
    mailbox = SmtpServer()
    with serving(mailbox.handle) as port:
        harness.set(smtp_url=f"smtp://127.0.0.1:{port}")
        for job in JOBS[:8]:
            harness.ends(job, notify=["mailto:ops@example.com", receiver.url])
        harness.notifies()
        assert (len(mailbox.mails), len(receiver.got)) == (5, 8)
        harness.notifies(after=15)
    assert "failed: job-05, job-06, job-07" in mailbox.mails[5].get_content()


def test_a_summary_groups_by_cause_and_keeps_a_skipped_rollback() -> None:
    skipped = "undo has `when: failure`, but did not run"
    release = {"run": "release#1", "error": f"failed: deploy. {skipped}", "stepError": "exit code 2"}
    bodies = [
        webhook_body("task", "failed", AT, {"run": "pay#1", "error": "exit code 1", "lastLine": "02:00 no db"}),
        webhook_body("workflow", "failed", AT, {**release, "failedStep": "deploy"}),
        webhook_body("task", "failed", AT, {"run": "sync#1", "error": "exit code 1", "lastLine": "02:03 no db"}),
        webhook_body("task", "succeeded", AT, {"run": "pay#2", "differingParams": {"dry": "true"}}),
        webhook_body("workflow", "recovered", AT, {"run": "release#2"}),
    ]
    summary = summarize(bodies, "slack")
    assert message_lines(summary)[1:-1] == [
        "failed: pay #1, sync #1",
        "  error: exit code 1: 02:00 no db",
        "failed: release #1 / deploy",
        "  error: exit code 2",
        f"  warning: {skipped}",
        "succeeded: pay #2",
        "  parameters: dry=true",
        "works again: release #2",
    ]
    assert message_lines(summary, "zh-CN")[1] == "失败：pay #1, sync #1"


def bill_in_a_burst(chat: Chat, runs: list[tuple[str, bool]], *, kind: str = "task") -> None:
    """Each run has its customer, and whether it succeeds. Their messages wait for one summary."""
    fail_each_minute(chat)
    site = Site(chat.harness)
    site.job("bill", kind, chat.url, schedule=None, params={"customer": {"type": "text"}})
    for customer, succeeds in runs:
        site.start("bill", customer=customer)
        site.end(success() if succeeds else broken())


def summary_of(chat: Chat) -> str:
    chat.passes(300, 30)
    (summary,) = chat.texts()[6:]
    return summary


@pytest.mark.parametrize("kind", ["task", "workflow"])
def test_a_success_for_one_customer_hides_no_failure_for_another(chat: Chat, kind: str) -> None:
    bill_in_a_burst(chat, [("ann", False), ("bob", False), ("cy", False), ("di", True)], kind=kind)
    summary = summary_of(chat)
    assert all(f"failed: bill #{number}" in summary for number in (1, 2, 3))
    assert all(f"customer={name}" in summary for name in ("ann", "bob", "cy"))
    assert "works again: bill #4\\n  parameters: customer=di" in summary


def test_a_later_result_with_the_same_parameters_outdates_a_failure(chat: Chat) -> None:
    bill_in_a_burst(chat, [("ann", False), ("bob", False), ("bob", False), ("ann", True)])
    summary = summary_of(chat)
    assert [f"bill #{number}" in summary for number in (1, 2, 3, 4)] == [False, False, True, True]


@pytest.mark.parametrize("values", [("2027-01-01", "2027-01-02"), ("x" * 100 + "1", "x" * 100 + "2")])
def test_parameters_count_although_messages_do_not_show_them(chat: Chat, values: tuple[str, str]) -> None:
    harness = chat.harness
    harness.notices = NotificationPlanner(harness.store, "manager-1", IdGenerator(SystemClock()), output=False)
    bill_in_a_burst(chat, [(values[0], False), (values[1], True)])
    assert "failed: bill #1" in summary_of(chat)


def test_a_waiting_failure_of_an_earlier_release_is_not_outdated_by_another_run(chat: Chat) -> None:
    bill_in_a_burst(chat, [("ann", False), ("bob", True)])
    for sent in chat.harness.sent():
        chat.harness.redis.hdel(f"notification:{sent['id']}", "source", "work")
    assert "failed: bill #1" in summary_of(chat)


def test_many_successes_with_other_parameters_do_not_fill_a_summary() -> None:
    bodies = [webhook_body("task", "succeeded", AT, {"run": f"bill#{n}"}) | {"work": str(n)} for n in range(1, 500)]
    combined = summarize(bodies, "slack")["combined"]
    assert (combined["count"], len(combined["named"])) == (498, 11)
