"""A parameter of the type `agent` takes only agents with its labels, however the job is started."""

from collections.abc import Callable

import pytest

from common.domain.errors import Rejected
from common.store.tasks import TaskStore
from stage5_ops.agents.enrollment.identity_store import Identities
from tests.stage5.automation.jobs.references.conftest import System
from tests.stage5.projects import runner_service

pytestmark = pytest.mark.long

HOSTS = {"type": "list", "of": "agent", "labels": {"role": "web"}}
REFUSAL = "takes the name of an agent with role=web, not "
WEB = {"hosts": ["web1"]}


def enroll(store: TaskStore, **roles: str) -> None:
    for agent, role in roles.items():
        Identities(store.redis, store.keys).enroll_local(agent, {"role": role}, f"hash-of-{agent}")


@pytest.fixture(autouse=True)
def _deploy(system: System) -> None:
    enroll(system.store, web1="web", web2="web", db1="db")
    Identities(system.store.redis, system.store.keys).revoke("web2", "ann")
    # It has no field of stage 5, so only its job leads it to the guards.
    system.put_job("deploy", params={"hosts": HOSTS}, task={"content": "true", "onAgentLost": "fail"})


def test_a_runner_learns_nothing_about_other_agents(system: System) -> None:
    runner = runner_service(system.service, "ray", ["deploy"])
    assert (runner.job("deploy") or {})["allowedAgents"] == {"hosts": [{"agent": "web1", "available": False}]}
    for agent in ("db1", "web2", "nobody"):
        assert runner.run_job("deploy", {"hosts": ["web1", agent]}, "ray")["problems"] == {
            "hosts": REFUSAL + repr(agent)
        }
    assert system.runs("deploy") == []


@pytest.mark.parametrize(
    "start",
    [
        lambda system: system.submit({"a": {"job": "deploy", "params": WEB}}),
        lambda system: system.jobs.run_job("outer", {}, "ann"),
        lambda system: system.service.retry(["first"], "ann"),
        lambda system: system.service.retry(["first", "other"], "ann"),
    ],
    ids=["step", "step of a job", "retry", "retry of many"],
)
def test_an_agent_that_has_lost_its_label_is_refused(system: System, start: Callable[[System], object]) -> None:
    system.put_job("outer", workflow={"tasks": {"a": {"job": "deploy", "params": WEB}}})
    system.jobs.run_job("deploy", WEB, "ann", run_id="first")
    system.service.cancel(["first"], "ann")
    enroll(system.store, web1="db")
    with pytest.raises(Rejected, match=REFUSAL):
        start(system)
    enroll(system.store, web1="web")
    start(system)


def test_a_schedule_waits_and_says_why(system: System) -> None:
    system.put_schedule(job="deploy", params=WEB)
    enroll(system.store, web1="db")
    system.leader.all_due("01:00")
    assert REFUSAL in system.schedule()["trouble"]
    assert system.runs("deploy") == []
