"""Behind a slow store, several threads plan the notes. People get the same messages as from one thread."""

import threading
from collections.abc import Callable

import pytest

from common.domain.errors import Unavailable
from common.domain.result import Reason, failure, success
from common.features.workflows.workflow import Workflow
from stage5_ops.automation.notifications import planner
from stage5_ops.automation.notifications.store import FailureCounter, NotificationStore
from tests.stage5.automation.notifications.conftest import NotificationHarness
from tests.stage5.automation.notifications.test_streaks import HOOK, events
from tests.support.patience import PATIENCE

AfterRead = Callable[[str, Callable[[], object]], None]
FIRST = ("task.failed", "first")


@pytest.fixture
def after_read(harness: NotificationHarness, monkeypatch: pytest.MonkeyPatch) -> AfterRead:
    """Lets the threads act when they have read the count of a run. The note FIRST is planned before they start."""
    monkeypatch.setattr(planner, "ALONE_FOR", 0)
    harness.ends("first", notify=HOOK)
    read, own = NotificationStore.counted, threading.current_thread()
    actions: dict[str, Callable[[], object]] = {}

    def counted(store: NotificationStore, count: FailureCounter) -> str | None:
        value = read(store, count)
        if threading.current_thread() is not own:
            actions.get(count.owner.rpartition(":")[2], lambda: None)()
        return value

    monkeypatch.setattr(NotificationStore, "counted", counted)
    return actions.__setitem__


def test_ends_that_are_read_together_count_in_their_order(harness: NotificationHarness, after_read: AfterRead) -> None:
    for well in (False, False, False, True):
        harness.ends("job", well=well, notify=HOOK)
    after_read("job", threading.Barrier(4, timeout=PATIENCE).wait)
    assert events(harness) == [FIRST, ("task.failed", "job"), ("task.recovered", "job")]
    assert '"failures": 3' in harness.sent()[-1]["body"]


def test_two_notes_about_one_end_are_one_message(harness: NotificationHarness, after_read: AfterRead) -> None:
    flow = {"tasks": {"a": {"content": "x"}}, "notify": HOOK | {"on": ["succeeded"]}}
    harness.service.submit_workflow("flow", Workflow.of(flow), "tester")
    harness.store.cancel(["flow.a"], "tester")
    harness.ends("flow.a", well=True)
    after_read("flow", threading.Barrier(2, timeout=PATIENCE).wait)
    assert events(harness) == [FIRST, ("workflow.succeeded", "flow")]


def test_a_failed_read_loses_no_message(harness: NotificationHarness, after_read: AfterRead) -> None:
    def fail() -> None:
        raise Unavailable("Redis is away")

    for name in "abc":
        harness.ends(name, notify=HOOK)
    after_read("b", fail)
    with pytest.raises(Unavailable):
        harness.notices.step()
    assert [about for _, about in events(harness)] == ["first", "a", "b", "c"]


def test_a_task_manager_that_is_overtaken_repeats_nothing(harness: NotificationHarness, after_read: AfterRead) -> None:
    for name in "abc":
        harness.ends(name, notify=HOOK)
    others = [planner.NotificationPlanner(harness.store, "manager-2", harness.life.ids)]
    after_read("a", lambda: others and others.pop().step())
    assert [about for _, about in events(harness)] == ["first", "a", "b", "c"]
    assert not others


@pytest.mark.parametrize("succeeds", [True, False])
def test_a_workflow_that_is_retried_before_its_turn_is_reported(harness: NotificationHarness, succeeds: bool) -> None:
    harness.service.submit_workflow("flow", Workflow.of({"tasks": {"a": {"content": "x"}}, "notify": HOOK}), "tester")
    life = harness.life
    life.report(life.claim("flow.a").task_id, failure(Reason.EXIT_CODE, "no", exit_code=1))
    harness.service.retry_workflow("flow", "tester")
    if succeeds:
        life.report(life.claim("flow.a").task_id, success())
    assert events(harness) == [("workflow.failed", "flow"), *[("workflow.recovered", "flow")] * succeeds]
