"""Joined agents and the processes of stage 5, each started by itself."""

from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
import urllib3

from dts_tools.lab.until import until
from tests.conftest import AddressOf, OwnRedis
from tests.stage5.agents.joined.by_hand import AgentByHand
from tests.stage5.console.login import log_in
from tests.stage5.roles import WITHIN, Roles, roles
from tests.support import patience
from tests.support.admin import AS_ADMIN
from tests.support.shared_stage import stage_on_shared_servers
from tests.upgrade.conftest import SETTINGS

pytestmark = pytest.mark.long


@pytest.fixture
def system(
    request: pytest.FixtureRequest, own_redis: OwnRedis, server_address: AddressOf, tmp_path: Path
) -> Iterator[Roles]:
    with ExitStack() as stack:
        environ = SETTINGS | patience.SETTINGS | {"DTS_REDIS_URL": own_redis().url}
        if hasattr(request, "param"):
            environ["DTS_JOINED_LEASE"] = "4"
            environ |= stack.enter_context(stage_on_shared_servers(server_address, "5")).borrowed
        running = stack.enter_context(roles(tmp_path, environ))
        running.start("manager-1", "scheduler-1", "api-1")
        yield running


def metrics(system: Roles) -> list[str]:
    """Return the lines of all processes' metrics."""
    with urllib3.PoolManager() as pool:
        groups = pool.request("GET", f"{system.url}/metrics/targets", headers=AS_ADMIN).json()
        targets = [f"http://{target}" for group in groups for target in group["targets"]]
        return [line for one in targets for line in pool.request("GET", f"{one}/metrics").data.decode().splitlines()]


@pytest.mark.parametrize("system", ["ZooKeeper and Kafka"], indirect=True)
@pytest.mark.timed
def test_without_the_api_no_agent_is_lost_and_afterwards_only_the_dead_one(system: Roles) -> None:
    agents, attempts = {name: AgentByHand(system, name) for name in ("alive", "dead")}, {}
    for name, agent in agents.items():
        system.ask("POST", "/tasks", {"taskId": name, "content": "true", "labels": {"dts.agent": name}})
        attempts[name] = agent.start_next()
        for other, attempt in attempts.items():
            agents[other].renew(attempt)
    system.stop("api-1")
    until(lambda: system.dts("agent", "list").stdout.count("\tgone\t") == 2, WITHIN, what="the end of both leases")
    system.start("api-1")

    def taken_back() -> bool:
        agents["alive"].renew(attempts["alive"])
        return bool(system.ask("GET", "/tasks/dead")[1].get("status") == "PENDING")

    until(taken_back, WITHIN, every=0.2)
    assert agents["alive"].finish(attempts["alive"]) == "OK"


def test_metrics_console_and_doctor_know_a_joined_agent(system: Roles) -> None:
    agent = AgentByHand(system, "db1")
    system.ask("POST", "/tasks", {"content": "true"})
    attempt = agent.start_next()
    busy = {"dts_agent_running 1.0", "dts_agent_slots 3.0", "dts_scheduler_agents 1.0"}
    until(lambda: agent.renew(attempt) and busy <= set(metrics(system)), WITHIN, every=0.2)
    session = {"Cookie": log_in(system.url.removeprefix("http://"), system.token)}
    with urllib3.PoolManager(headers=session) as pool:
        until(lambda: agent.renew(attempt) and b"25 %" in pool.request("GET", f"{system.url}/agents").data, WITHIN)

    assert [agent.finish(attempt), agent.finish(attempt)] == ["OK", "SAME"]
    assert 'dts_agent_attempts_total{reason="",status="SUCCESS",type=""} 1.0' in metrics(system)
    assert system.dts("redis", "KEYS", "queue:agent:*").stdout.strip() == ""
    checked = system.dts("doctor")
    assert checked.returncode == 0, checked.stdout
    assert "joined:" not in checked.stdout
