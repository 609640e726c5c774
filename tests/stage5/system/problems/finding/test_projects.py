"""Each problem belongs to the server or to one project, and then names nothing of another."""

import json
from functools import partial

import pytest

from common.clock import SystemClock
from common.domain.errors import NeedsAdmin
from common.domain.ids import IdGenerator
from common.domain.rights import Role
from common.domain.status import Answer
from common.domain.task import Submission
from common.features.upgrades.agents import fields_lacking
from common.features.upgrades.versions import GUESTS
from common.service.store_service import StoreService
from common.store.assign import Assignment
from stage5_ops.access.tokens.store import Bounds, TokenStore
from stage5_ops.base.problems import Problem, ProblemList
from stage5_ops.system.problems.finding import late, waiting
from stage5_ops.system.problems.finding.holders import slot_holders
from stage5_ops.system.problems.operations import StoreProblems
from stage5_ops.system.problems.store import ProblemStore
from stage5_ops.system.projects.operations import StoreProjects
from tests.stage2.conftest import EPOCH
from tests.stage5.projects import add_projects, member
from tests.stage5.system.problems.finding.conftest import Watched
from tests.stage5.system.problems.finding.test_work import TAPE, mark_late


@pytest.fixture(autouse=True)
def teams(system: Watched) -> None:
    """Billing owns the machine nas."""
    add_projects(system.store, "billing", "shop")
    fields = ",".join({*fields_lacking({}), GUESTS})
    system.boot("b", "nas", host="nas.lan", labels='{"has": "tape"}', fields=fields, joined="1", untrusted="run")
    lend(system)


def lend(system: Watched, *guests: str) -> None:
    system.redis.hset(system.store.keys.agent_projects, "nas", json.dumps({"owner": "billing", "guests": guests}))


def submit(system: Watched, *task_ids: str) -> None:
    tasks = [TAPE | {"taskId": name, "project": name.partition("-")[0]} for name in task_ids]
    system.store.submit([Submission.parse(json.dumps(task)) for task in tasks], "test", IdGenerator(SystemClock()))


def found(system: Watched) -> dict[str, Problem]:
    problems = system.finder.find()
    for problem in problems:
        for other in {"billing", "shop"} - {problem.project} if problem.project else ():
            assert f"{other}-" not in json.dumps(problem.document())
    return {problem.id: problem for problem in problems}


@pytest.mark.long
def test_a_foreign_machine_neither_fits_nor_is_named(system: Watched) -> None:
    submit(system, "billing-a", "shop-a", "default-a")
    problems = found(system)
    assert set(problems) == {"no-agent-fits:has=tape", "shop/no-agent-fits:has=tape"}
    assert "nas" not in str(problems)
    assert "`dts agent token --label has=tape --project shop`" in problems["shop/no-agent-fits:has=tape"].advice
    assert "--project" not in problems["no-agent-fits:has=tape"].advice


@pytest.mark.long
def test_work_waits_for_its_lost_machine_although_a_borrowed_one_is_free(system: Watched) -> None:
    lend(system, "default")
    system.boot("c", "own", labels='{"has": "tape"}')
    system.cut_off("own")
    submit(system, "default-a")
    assert [run.id for run in found(system)["agent-lost:own"].runs] == ["default-a"]


@pytest.mark.long
def test_a_lost_machine_is_a_guests_problem_only_while_its_work_waits(system: Watched) -> None:
    lend(system, "shop")
    system.cut_off("nas")
    assert list(found(system)) == ["billing/agent-lost:nas"]
    submit(system, "billing-a", "shop-a")
    owner, guest = (found(system)[f"{project}/agent-lost:nas"] for project in ("billing", "shop"))
    assert ("nas.lan" in owner.advice, "lent by the project billing" in guest.advice) == (True, True)
    assert [run.id for run in (*owner.runs, *guest.runs)] == ["billing-a", "shop-a"]


@pytest.mark.long
@pytest.mark.parametrize(("holds", "waits", "advice"), [("billing", "shop", "lent"), ("shop", "billing", "unshare")])
def test_foreign_tasks_that_fill_a_machine_are_not_named(system: Watched, holds: str, waits: str, advice: str) -> None:
    lend(system, "shop")
    system.redis.hset(system.store.keys.agent("nas"), "slots", 1)
    submit(system, f"{holds}-a", f"{waits}-a")
    assert system.store.assign([Assignment(f"{holds}-a", "nas", "b", 10_000)], "leader", EPOCH)[0][0] is Answer.OK
    guests = "; guests there: shop" if waits == "billing" else ""
    assert slot_holders(system.store, f"{waits}-a") == "nas is full with tasks of other projects" + guests
    assert not found(system)
    system.ahead = 400
    assert advice in found(system)[f"{waits}/agent-full:nas"].advice


@pytest.mark.long
def test_the_owners_free_slot_is_no_stalled_queue_for_a_guest(system: Watched) -> None:
    lend(system, "shop")
    system.redis.hset(system.store.keys.agent("nas"), "slots", 2)
    submit(system, "shop-a", "shop-b")
    system.store.assign([Assignment("shop-a", "nas", "b")], "leader", EPOCH)
    assert slot_holders(system.store, "shop-b").startswith("nas is full")
    assert not found(system)
    system.ahead = 400
    assert list(found(system)) == ["shop/agent-full:nas"]


@pytest.mark.long
def test_the_advice_for_a_missing_machine_names_an_open_offer(system: Watched) -> None:
    submit(system, "shop-a")
    assert "dts agent accept" not in system.only("shop/no-agent-fits:has=tape").advice
    system.redis.hset(system.store.keys.agent_projects, "nas", json.dumps({"owner": "billing", "offered": ["shop"]}))
    assert "`dts agent accept nas --project shop`" in system.only("shop/no-agent-fits:has=tape").advice


@pytest.mark.long
def test_a_guest_learns_who_can_release_its_task_from_a_lost_machine(system: Watched) -> None:
    system.run()
    system.redis.hset(system.store.keys.agent_projects, "db1", json.dumps({"owner": "shop", "guests": ["default"]}))
    system.cut_off()
    system.scan()
    assert "its admin can run `dts agent lost db1`" in found(system)["agent-lost:db1"].advice


@pytest.mark.long
def test_late_runs_and_missing_secrets_are_grouped_by_project(system: Watched) -> None:
    lend(system, "shop")
    for project in ("billing", "shop"):
        submit(system, f"{project}-a")
        mark_late(system, f"{project}-a")
        system.add_schedule(f"{project}-s", task=TAPE | {"secrets": {"A": f"{project}-db"}})
    assert set(found(system)) == {
        "billing/run-late",
        "shop/run-late",
        "billing/secret-unusable:billing-db",
        "shop/secret-unusable:shop-db",
    }


@pytest.mark.long
def test_many_late_runs_hide_none_of_another_project(system: Watched, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(late, "MOST", 1)
    lend(system, "shop")
    for name in (*(f"billing-{number}" for number in range(12)), "shop-a"):
        submit(system, name)
        mark_late(system, name)
        system.redis.zadd(f"project:{name.partition('-')[0]}:late:open", {f"task:{name}": 1})
    assert "shop/run-late" in found(system)


@pytest.mark.long
def test_a_missing_leader_is_one_problem_of_the_server(system: Watched) -> None:
    submit(system, "billing-a")
    system.cluster["leader"] = None
    problem = system.only("no-leader")
    assert (problem.project, [run.id for run in problem.runs]) == ("", ["billing-a"])


@pytest.mark.long
def test_a_receiver_whose_secret_is_missing_is_a_problem(system: Watched) -> None:
    assert not found(system)
    add_projects(system.store, "shop", notify={"url": "secret:shop-chat"})
    assert "`dts secret set shop-chat`" in system.only("shop/secret-unusable:shop-chat").advice


def test_a_silence_holds_only_within_its_project(system: Watched) -> None:
    group = partial(StoreProblems, current=lambda: ProblemList(system.finder.find(), "now", True))
    service = StoreService(system.store, IdGenerator(SystemClock()), groups=[group])
    silence = partial(
        StoreProblems.on(member(service, shop="admin", billing="viewer")).silence_problem, seconds=60, by="a"
    )
    submit(system, "shop-a", "default-a")
    for name in ("agent-lost:nas", "billing/agent-lost:nas", "agent-lost:db1", "default/agent-lost:db1", "memory-full"):
        assert silence(name) is Answer.NOT_FOUND
    with pytest.raises(NeedsAdmin, match="admin of the server"):
        silence("no-leader")
    assert silence("no-agent-fits:has=tape") is Answer.OK
    lend(system, "shop")
    assert silence("agent-lost:nas") is Answer.OK
    assert set(ProblemStore(system.store).read().silences) == {"shop/no-agent-fits:has=tape", "shop/agent-lost:nas"}
    assert StoreProblems.on(service).silence_problem("agent-lost:nas", 60, "root") is Answer.OK
    assert ProblemStore(system.store).read().silenced_until("billing/no-agent-fits:nas")


@pytest.mark.long
@pytest.mark.parametrize(("few", "many"), [("shop", "default"), ("default", "shop")])
def test_many_tasks_without_an_agent_hide_none_of_another_project(
    system: Watched, monkeypatch: pytest.MonkeyPatch, few: str, many: str
) -> None:
    monkeypatch.setattr(waiting, "MOST_TASKS", 2)
    names, keys = [f"{few}-a", f"{many}-a", f"{many}-b", f"{many}-c"], system.store.keys
    submit(system, *names)
    system.redis.delete(keys.pending)
    for at, name in enumerate(names):
        system.redis.zadd(keys.unplaceable, {name: at})
        system.redis.hset(keys.task(name), "waiting", "{}")
    assert set(found(system)) == {"shop/no-agent-fits:has=tape", "no-agent-fits:has=tape"}


@pytest.mark.long
def test_an_expiring_token_belongs_to_its_only_project(system: Watched) -> None:
    for name, projects in {"a": ["billing"], "b": ["billing", "shop"], "c": []}.items():
        TokenStore(system.store).create(name, Role.VIEWER, name * 64, 100, "test", bounds=Bounds(projects))
    system.ahead = 95 * 86_400
    problems = found(system)
    assert [problem.project for problem in problems.values()] == ["billing", "", ""]
    assert "--role viewer --project billing`" in problems["billing/token-expires:a"].advice


@pytest.mark.long
def test_a_team_is_not_told_to_read_the_servers_log(system: Watched) -> None:
    submit(system, "billing-a")
    assert not found(system)
    system.ahead = 400
    assert system.only("billing/queue-stalled").advice.endswith("ask an admin of the server.")


@pytest.mark.long
def test_a_project_warns_while_it_is_at_max_waiting(system: Watched) -> None:
    add_projects(system.store, "billing", "shop", maxWaiting=2)
    submit(system, "billing-a", "shop-a", "shop-b")
    projects = StoreProjects(system.store).projects()
    assert [project["projectId"] for project in projects if "maxWaiting: 2" in str(project["warnings"])] == ["shop"]
