"""Which receiver gets the problems and late runs of a project."""

import json
from dataclasses import replace

import pytest

from common.text.timestamps import from_seconds
from stage5_ops.automation.notifications.operations import StoreNotifications
from stage5_ops.base.problems import Problem, ProblemKind
from stage5_ops.base.runs import RunRef
from stage5_ops.system.problems.store import ProblemStore, stuck_ids
from tests.stage5.projects import add_projects, member
from tests.stage5.system.problems import test_messages
from tests.stage5.system.problems.test_messages import DISK, LOST, System

pytestmark = pytest.mark.long

system = test_messages.system


@pytest.fixture
def chat(system: System) -> str:
    url = f"{system.receiver.url}&team=billing"
    add_projects(system.store, "billing", notify={"url": url})
    add_projects(system.store, "shop", notify={"url": "secret:shop-missing"})
    return url


def test_a_problem_goes_to_its_project_or_else_to_the_server(system: System, chat: str) -> None:
    system.has(DISK, *(replace(LOST, project=project) for project in ("billing", "shop", "default")))
    system.has()
    expected = [(DISK.id, ""), (f"billing/{LOST.id}", chat), (f"shop/{LOST.id}", ""), (LOST.id, "")]
    assert [(sent["about"], sent["url"]) for sent in system.sent()] == 2 * expected
    listed, _ = StoreNotifications.on(member(system.service, default="viewer")).notifications(10)
    assert {shown["about"] for shown in listed} == {LOST.id}


def test_the_server_learns_that_a_projects_only_receiver_fails(system: System, chat: str) -> None:
    system.has(Problem(ProblemKind.NOTIFICATIONS_FAILING, "127.0.0.1", "", "", project="billing"))
    assert system.told() == [("problem", chat), ("problem", "")]


def test_a_runs_receiver_gets_a_problem_of_the_server_without_other_projects(system: System, chat: str) -> None:
    system.life.submit("own", project="billing", notify=chat)
    system.life.submit("hidden", project="shop")
    runs = [RunRef("task", "own"), RunRef("task", "hidden")]
    system.has(Problem(ProblemKind.STEPS_STUCK, "", "Steps wait: own, hidden.", "", runs=runs))
    system.has()
    assert [(sent["url"], "hidden" in sent["body"]) for sent in system.sent()] == 2 * [("", True), (chat, False)]


@pytest.mark.parametrize("event", ["late", "approval", "rejected"])
def test_other_events_of_a_run_go_to_its_project(system: System, chat: str, event: str) -> None:
    system.life.submit("a", project="billing")
    system.redis.rpush(
        system.store.keys.notable, json.dumps({"event": event, "taskId": "a", "at": from_seconds(system.now)})
    )
    system.notices.step()
    assert [(sent["event"], sent["url"], sent["project"]) for sent in system.sent()] == [
        (f"task.{event}", chat, "billing")
    ]


@pytest.mark.usefixtures("chat")
def test_the_silences_of_a_removed_project_end(system: System) -> None:
    store = ProblemStore(system.store)
    for name in ("no-leader", "billing/run-late", "removed/run-late"):
        store.silence(name, 3600, "test")
    system.scans(30)
    assert set(store.read().silences) == {"no-leader", "billing/run-late"}


def unfit(count: int, first: int = 0, project: str = "billing") -> list[Problem]:
    subjects = (f"host={number}" for number in range(first, first + count))
    return [Problem(ProblemKind.NO_AGENT_FITS, subject, "No agent.", "", project=project) for subject in subjects]


@pytest.mark.usefixtures("chat")
def test_a_flood_of_problems_is_one_message_although_each_scan_sees_others(system: System) -> None:
    system.has(*unfit(1))
    others = [*unfit(1), *unfit(1, project="shop"), replace(LOST, project="billing")]
    for scan in range(1, 13):
        system.has(*unfit(30, 100 * scan), *others, lasting=30)
    expected = sorted(["billing/no-agent-fits:+more", *(problem.id for problem in others)])
    assert sorted(system.shown()) == sorted(sent["about"] for sent in system.sent()) == expected
    system.has(*others)
    assert [(sent["event"], sent["about"]) for sent in system.sent()[4:]] == [("system.resolved", expected[1])]


def test_a_grouped_problem_still_reaches_the_receiver_of_its_job(system: System, chat: str) -> None:
    system.life.submit("own", project="billing", notify=f"{chat}&own")
    *flood, last = unfit(60)
    system.has(*flood, replace(last, runs=[RunRef("task", "own")], jobs=["billing-a"]))
    assert system.told() == [("problem", chat), ("problem", f"{chat}&own")]
    assert list(stuck_ids(system.store, "jobs")) == ["billing-a"]


@pytest.mark.usefixtures("chat")
def test_silenced_problems_are_not_sent_as_a_group(system: System) -> None:
    for problem in unfit(30):
        ProblemStore(system.store).silence(problem.id, 3600, "test")
    system.has(*unfit(30))
    assert system.told() == []


@pytest.mark.parametrize(("count", "shown"), [(200, 200), (201, 1)])
def test_a_server_without_projects_lists_more_problems(system: System, count: int, shown: int) -> None:
    system.found = unfit(count, project="default")
    assert len(system.shown()) == shown


def test_readers_share_a_decoded_scan_and_do_not_wait_for_the_next(system: System) -> None:
    shown: list[list[str]] = []

    def find(known: object) -> list[Problem]:
        if known:
            shown.append(system.shown())
        return [DISK]

    manager = system.manager("manager-2", find)
    manager.scan()
    manager.scan()
    assert shown == [[DISK.id]]
    assert ProblemStore(system.store).read().entries is ProblemStore(system.store).read().entries


@pytest.mark.usefixtures("chat")
def test_the_servers_receiver_learns_whose_problem_it_gets(system: System) -> None:
    system.has(*(replace(LOST, project=project) for project in ("billing", "shop", "default")))
    summaries = [json.loads(sent["body"])["data"]["summary"] for sent in system.sent()]
    assert summaries == [LOST.summary, f"Project shop: {LOST.summary}", LOST.summary]
