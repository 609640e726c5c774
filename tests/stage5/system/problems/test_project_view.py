"""What a team sees of the state of the server."""

import json

import pytest
from redis import Redis

from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.domain.status import Status
from common.features.queries.overview import Letter, Member
from common.service.store_service import StoreService
from common.store.keys import Keys
from common.store.leases import Leases
from common.store.tasks import TaskStore
from stage5_ops.base.overview import FullCluster, full_overview
from stage5_ops.base.problems import Problem, ProblemList
from stage5_ops.base.problems import ProblemKind as Kind
from stage5_ops.base.runs import RunRef
from tests.stage5.projects import add_projects, member
from tests.support.task_driver import TaskDriver

pytestmark = pytest.mark.long


def test_a_team_learns_that_nothing_starts_but_sees_nothing_else_of_the_server(redis: Redis) -> None:
    store = TaskStore(redis, Keys())
    add_projects(store, "billing", "shop")
    TaskDriver(store, Leases(redis, Keys())).reach(Status.FAILED)
    problems = [
        Problem(Kind.NO_LEADER, "", "hidden", "hidden", runs=[RunRef("task", "hidden")], jobs=["hidden", "billing-a"]),
        Problem(Kind.TOKEN_EXPIRES, "hidden", "", ""),
        Problem(Kind.AGENT_LOST, "hidden", "", "", project="shop"),
        Problem(Kind.AGENT_FULL, "db1", "", "", project="billing"),
    ]
    found = ProblemList(problems, "now", False, [{"problemId": "shop/agent-lost:hidden", "silencedUntil": "2999"}])
    members = [Member(name="hidden", boot=None, host=None, pid=None, url=None)]
    letters = [Letter(key="", queue="", at="", reason="", id="", body="hidden", whole=True)]
    state = FullCluster(
        leader=None, schedulers=members, managers=members, apis=[], traffic=[], letters=letters, health=[]
    )
    state["problems"] = found.document()
    service = StoreService(store, IdGenerator(SystemClock()), state.copy, "hidden")

    seen = full_overview(member(service, billing="admin").overview())

    assert "hidden" not in json.dumps(seen)
    assert (seen["agents"], seen["failed"], sum(seen["counts"].values())) == ([], 0, 0)
    shown = [(problem["problemId"], problem["jobs"]) for problem in seen["problems"]["problems"]]
    assert shown == [("no-leader", ["billing-a"]), ("billing/agent-full:db1", [])]
    assert seen["problems"]["withoutReceiver"] == ["billing"]
    assert service.overview()["letters"] == letters
