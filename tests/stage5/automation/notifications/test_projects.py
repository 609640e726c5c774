"""Each project has its own receivers, queue and list of notifications."""

import json
from collections.abc import Iterator

import pytest

from common.domain.attempt import Attempt
from common.domain.errors import Rejected
from common.domain.result import Reason, failure, success
from common.features.workflows.workflow import Workflow
from common.store.assign import Assignment
from dts_tools.lab.until import until
from stage5_ops.automation.notifications import planner
from stage5_ops.automation.notifications.operations import StoreNotifications
from tests.stage5.automation.notifications.conftest import NotificationHarness
from tests.stage5.automation.notifications.receiver import WebhookReceiver, receiving
from tests.stage5.projects import add_projects, member
from tests.support.patience import PATIENCE
from tests.support.task_driver import AGENT, BOOT, EPOCH

pytestmark = pytest.mark.long


@pytest.fixture
def chat(harness: NotificationHarness) -> Iterator[WebhookReceiver]:
    """The receiver of billing. The project shop has none."""
    with receiving() as chat:
        add_projects(harness.store, "billing", notify={"url": chat.url})
        add_projects(harness.store, "shop")
        yield chat


def team(harness: NotificationHarness, *projects: str) -> StoreNotifications:
    return StoreNotifications.on(member(harness.service, **dict.fromkeys(projects, "operator")))


def ends(
    harness: NotificationHarness, task_id: str, project: str = "default", *, well: bool = False, **spec: str
) -> None:
    """Run a task on a machine of its project."""
    store, life = harness.store, harness.life
    harness.redis.hset(store.keys.agent_projects, AGENT, json.dumps({"owner": project}))
    harness.redis.hset(store.keys.agent(AGENT), "joined", 1)
    if not store.get(task_id):
        life.submit(task_id, project=project, **spec)
    store.assign([Assignment(task_id, AGENT, BOOT)], "leader", EPOCH)
    store.start([Attempt(task_id, 1)], AGENT, BOOT)
    assert life.report(task_id, success() if well else failure(Reason.EXIT_CODE, "exit code 1", exit_code=1))[0].done


def tasks_in(receiver: WebhookReceiver) -> list[str]:
    return sorted(body["data"]["taskId"] for body in receiver.said)


def test_a_project_gets_its_failures_on_a_server_without_a_receiver(
    harness: NotificationHarness, chat: WebhookReceiver
) -> None:
    ends(harness, "a", project="billing")
    ends(harness, "b", project="shop")
    ends(harness, "c", project="billing", well=True)
    harness.store.put_workflow("w", Workflow.parse('{"project": "billing", "tasks": {"a": {"content": "x"}}}'), "test")
    ends(harness, "w.a", project="billing")
    harness.notifies()
    assert sorted((body["type"], body["data"]["project"]) for body in chat.said) == [
        ("task.failed", "billing"),
        ("workflow.failed", "billing"),
    ]
    harness.notifies()
    assert not harness.redis.exists("notifications:projects", "notifications:sending")


def test_a_project_can_ask_for_successes(harness: NotificationHarness, receiver: WebhookReceiver) -> None:
    add_projects(harness.store, "billing", notify={"url": receiver.url, "on": ["succeeded"]})
    ends(harness, "a", project="billing", well=True)
    harness.notifies()
    assert tasks_in(receiver) == ["a"]


def test_only_the_servers_receiver_gets_its_header_its_signature_and_the_projects_without_one(
    harness: NotificationHarness, chat: WebhookReceiver, receiver: WebhookReceiver
) -> None:
    harness.set(notify_url=receiver.url, notify_header="Authorization: Bearer server")
    add_projects(harness.store, "web", notify={"url": "secret:web-missing"})
    for project in ("billing", "shop", "web", "default"):
        ends(harness, project, project=project)
    ends(harness, "own", project="shop", notify=chat.url)
    harness.notifies()
    assert (tasks_in(chat), tasks_in(receiver)) == (["billing", "own"], ["default", "shop", "web"])
    private = {"authorization", "webhook-signature"}
    assert all(private <= headers.keys() for headers, _ in receiver.got)
    assert all(private.isdisjoint(headers) for headers, _ in chat.got)


def test_a_projects_receiver_needs_an_allowed_address(
    harness: NotificationHarness, chat: WebhookReceiver, receiver: WebhookReceiver
) -> None:
    harness.set(notify_networks=(), notify_url=receiver.url)
    ends(harness, "a", project="billing")
    ends(harness, "b", project="shop")
    harness.notifies()
    assert not chat.got
    assert "private address" in team(harness, "billing").notifications(1)[0][0]["error"]
    assert team(harness, "shop").notifications(1)[0][0]["error"].endswith("ask an admin of the server")


def test_a_receiver_that_hangs_delays_no_other_project(
    harness: NotificationHarness, chat: WebhookReceiver, receiver: WebhookReceiver
) -> None:
    harness.set(notify_url=receiver.url)
    chat.slow = True
    for number in range(2):
        ends(harness, f"b{number}", project="billing")
    harness.begins_to_notify()
    ends(harness, "shop", project="shop")
    ends(harness, "default")
    harness.begins_to_notify()
    until(lambda: (len(receiver.got), len(chat.got)) == (2, 1), within=PATIENCE)
    chat.goes_on.set()
    harness.notifier.close()


def test_projects_that_share_a_chat_are_not_combined(harness: NotificationHarness, receiver: WebhookReceiver) -> None:
    add_projects(harness.store, "billing", "shop", notify={"url": f"slack+{receiver.url}"})
    for number in range(8):
        for project in ("billing", "shop"):
            ends(harness, f"{project}-{number}", project=project)
    for _ in range(30):
        harness.notifies(1)
    assert {sent["state"] for sent in harness.sent()} == {"sent"}
    assert len(receiver.got) < 16
    assert not [body for _, body in receiver.got if b"billing-" in body and b"shop-" in body]


def test_a_team_lists_only_its_own_notifications(harness: NotificationHarness, chat: WebhookReceiver) -> None:
    for number, project in enumerate(["billing", "shop", "default"] * 2):
        ends(harness, f"t{number}", project=project, notify=chat.url)
        harness.notifies(number % 2)

    def listed(*projects: str, cursor: str = "") -> list[str]:
        page, cursor = team(harness, *projects).notifications(1, cursor)
        return [shown["about"] for shown in page] + (listed(*projects, cursor=cursor) if cursor else [])

    foreign = harness.sent()[1]["id"]
    assert listed("billing") == listed("billing", cursor=foreign) == ["t3", "t0"]
    assert (listed("billing", "shop"), listed("default")) == (["t4", "t3", "t1", "t0"], ["t5", "t2"])
    assert team(harness, "billing").notification(foreign) is None
    add_projects(harness.store, "billing", since="2999")
    assert listed("billing") == []


def test_a_test_goes_to_all_receivers_of_the_project(
    harness: NotificationHarness, chat: WebhookReceiver, receiver: WebhookReceiver
) -> None:
    add_projects(harness.store, "billing", notify=[{"url": chat.url}, {"url": receiver.url}])
    receiver.status = 500
    team(harness, "billing").test_receiver("T", "", {}, "ann")
    harness.notifies()
    result = team(harness, "billing").notification("T") or {}
    assert (len(chat.got), result["state"], result["error"]) == (1, "failed", "it answered 500")
    with pytest.raises(Rejected, match="dts project set shop --notify"):
        team(harness, "shop").test_receiver("U", "", {}, "bob")


def test_projects_take_turns_in_planning(
    harness: NotificationHarness, chat: WebhookReceiver, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(planner, "BATCH_SIZE", 4)
    ends(harness, "b0", project="billing")
    notes = harness.store.keys.notable
    note = json.loads(str(harness.redis.lindex(notes, 0)))
    harness.redis.rpush(notes, *(json.dumps(note | {"taskId": f"b{number}"}) for number in range(1, 4000)))
    harness.redis.rpush(notes, json.dumps({"event": "late", "taskId": "s", "at": note["at"]}))
    ends(harness, "s", project="shop", notify=chat.url)
    harness.notices.step()
    assert [sent["about"] for sent in harness.sent()] == ["b0", "s", "b1", "s"]
    assert harness.sent()[1]["event"] == "task.late"
